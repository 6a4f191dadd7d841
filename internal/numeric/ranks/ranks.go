// Package ranks defines the order of search results and the retrieval scores of a query, so that every implementation of the
// search ranks and scores alike.
package ranks

// Match is a gallery row of the query's class.
type Match struct {
	Score float32
	Row   int32
}

// Follows reports whether another row ranks before the match. The larger score ranks first, and the smaller row breaks a tie.
func (m Match) Follows(row int32, score float32) bool {
	return score > m.Score || score == m.Score && row < m.Row
}

// Compare orders matches by rank, as Follows defines it.
func Compare(a, b Match) int {
	switch {
	case b.Follows(a.Row, a.Score):
		return -1
	case a.Follows(b.Row, b.Score):
		return 1
	}
	return 0
}

// Scores are the retrieval scores of one query with R matches. They have the fields of retrieval.Result.
type Scores struct {
	// FirstHit is the rank of the first match, from 1.
	FirstHit int32
	// AP is the average precision within the first R ranks (MAP@R), RPrecision the share of matches among them, and FullAP the
	// average precision over all ranks.
	AP, RPrecision, FullAP float32
	// Valid is false if the query has no match.
	Valid bool
}

// Measure scores a query that has the given number of matches. between[i] counts the non-matching rows between match i-1 and match i.
// Unless full asks for FullAP, between may omit the matches whose rank exceeds the number of matches, except the first match.
func Measure(between []int32, matches int, full bool) Scores {
	if matches == 0 {
		return Scores{}
	}
	var precisions, all float64
	var hits, ahead int
	for i, rows := range between {
		ahead += int(rows)
		rank := 1 + i + ahead
		if full {
			all += float64(i+1) / float64(rank)
		}
		if rank <= matches {
			hits++
			precisions += float64(hits) / float64(rank)
		}
	}
	return Scores{
		FirstHit:   1 + between[0],
		AP:         float32(precisions / float64(matches)),
		RPrecision: float32(float64(hits) / float64(matches)),
		FullAP:     float32(all / float64(matches)),
		Valid:      true,
	}
}
