package archive

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// This file writes Parquet values as text. The entry point is typedText, which leaves most types to plainText. A value's Kind is its
// physical type, which says how it is stored. A column may also have a logical type, which says what its values mean, such as a date.

// plainText returns a value of a column as a cell of a table, so that different values have different texts. logical is the column's
// logical type, or nil if it has none. In a ClassLabel column of Hugging Face, a value is the number of a class, and classes has their
// names. For other columns, classes is nil.
func plainText(v parquet.Value, logical *format.LogicalType, classes []string) string {
	if v.IsNull() {
		return ""
	}
	if logical != nil {
		if decimal, ok := logical.Value.(*format.DecimalType); ok {
			return decimalText(v, int(decimal.Scale))
		}
	}
	// NaN is a missing value, and gives an empty cell. Bytes that are not text are written in hexadecimal. Whatever no case
	// returns is left to Value.String.
	switch v.Kind() {
	case parquet.Float:
		if math.IsNaN(float64(v.Float())) {
			return ""
		}
	case parquet.Double: // pandas stores whole numbers like this if some are missing.
		if math.IsNaN(v.Double()) {
			return ""
		}
		return strconv.FormatFloat(v.Double(), 'f', -1, 64) // 'f' has no exponent, so a whole number is written like an integer.
	case parquet.Int32, parquet.Int64:
		if classes != nil && v.Int64() < 0 { // -1 hides the labels of a test split.
			return ""
		}
		if classes != nil && v.Int64() < int64(len(classes)) {
			return classes[v.Int64()]
		}
	case parquet.ByteArray: // Strings have this type. Without a logical type, the bytes may be a string or binary data.
		if logical == nil && bytes.ContainsFunc(v.ByteArray(), unicode.IsControl) {
			return fmt.Sprintf("%#x", v.ByteArray())
		}
	case parquet.FixedLenByteArray: // UUIDs and hashes have this type. Here, a logical type means binary data.
		isText := logical == nil && utf8.Valid(v.ByteArray()) && !bytes.ContainsFunc(v.ByteArray(), unicode.IsControl)
		if !isText {
			return fmt.Sprintf("%#x", v.ByteArray())
		}
	}
	return v.String()
}

// decimalText writes a DECIMAL without trailing zeros. It is stored as an integer, or as the big-endian two's complement of one.
// The value is that integer divided by 10^scale. A scale that is out of range is ignored.
func decimalText(v parquet.Value, scale int) string {
	const maxScale = 76 // The widest type, Arrow's decimal256, has this many digits.
	unscaled := new(big.Int)
	if v.Kind() == parquet.Int32 || v.Kind() == parquet.Int64 {
		unscaled.SetInt64(v.Int64())
	} else {
		data := v.ByteArray()
		unscaled.SetBytes(data)
		isNegative := len(data) > 0 && data[0] >= 0x80
		if isNegative { // SetBytes has read an unsigned number, which is too large by 2 to the power of its number of bits.
			unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
		}
	}
	if scale <= 0 || scale > maxScale {
		return unscaled.String()
	}
	divisor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	digits := new(big.Rat).SetFrac(unscaled, divisor).FloatString(scale)
	return strings.TrimSuffix(strings.TrimRight(digits, "0"), ".")
}

// distinctNames returns the names of numbered classes, with the number added to those that several classes share. ImageNet, for
// example, has two classes called crane.
func distinctNames(names []string) []string {
	uses := map[string]int{}
	for _, name := range names {
		uses[name]++
	}
	distinct := make([]string, len(names))
	for number, name := range names {
		distinct[number] = name
		if uses[name] > 1 {
			distinct[number] = fmt.Sprintf("%s (%d)", name, number)
		}
	}
	return distinct
}

// typedText is like plainText, but also handles dates and times (written as in ISO 8601), UUIDs and unsigned numbers.
func typedText(v parquet.Value, logical *format.LogicalType, classes []string) string {
	const clock = "15:04:05.999999999" // Go's layout of a time of day, whose fraction has no trailing zeros
	if v.IsNull() {
		return ""
	}
	if v.Kind() == parquet.Int96 { // Spark writes timestamps like this: the nanoseconds of the day, and the Julian day.
		const julianEpoch = 2440588 // the Julian day of 1 January 1970
		words := v.Int96()          // three words of 32 bits, the least significant first
		nanoseconds := int64(words[1])<<32 | int64(words[0])
		days := int(words[2]) - julianEpoch
		return time.Unix(0, nanoseconds).UTC().AddDate(0, 0, days).Format(time.DateOnly + "T" + clock)
	}
	// An empty logical type stands in for nil, and matches no case.
	switch details := cmp.Or(logical, &format.LogicalType{}).Value.(type) {
	case *format.DateType:
		return time.Unix(0, 0).UTC().AddDate(0, 0, int(v.Int32())).Format(time.DateOnly)
	case *format.TimeType:
		return timeOf(v, details.Unit).Format(clock)
	case *format.TimestampType:
		if details.IsAdjustedToUTC { // The value is an instant, and gets the suffix Z. Otherwise it is a local time without a zone.
			return timeOf(v, details.Unit).Format(time.RFC3339Nano)
		}
		return timeOf(v, details.Unit).Format(time.DateOnly + "T" + clock)
	case *format.UUIDType:
		if id := v.ByteArray(); len(id) == 16 {
			return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
		}
	case *format.IntType:
		if !details.IsSigned && classes == nil { // The number of a class is left to plainText, which looks up its name.
			// Parquet stores an unsigned number in a signed one. The mask removes the sign extension.
			return strconv.FormatUint(v.Uint64()&(1<<uint8(details.BitWidth)-1), 10)
		}
	}
	return plainText(v, logical, classes)
}

// timeOf converts a count of units since 1970 to a time in UTC. A time of day thus falls on 1 January 1970.
func timeOf(v parquet.Value, unit format.TimeUnit) time.Time {
	switch unit.Value.(type) {
	case *format.MilliSeconds:
		return time.UnixMilli(v.Int64()).UTC()
	case *format.MicroSeconds:
		return time.UnixMicro(v.Int64()).UTC()
	}
	return time.Unix(0, v.Int64()).UTC() // The only other unit is nanoseconds.
}
