package hub

import (
	"regexp"
	"strings"
)

// Name names a pretrained model: OWNER/NAME, optionally with @REVISION, which is a branch, a tag or a commit.
type Name struct{ Repo, Revision string }

var (
	nameForm   = regexp.MustCompile(`^(?:hf[-_]hub:|hf://)?([A-Za-z0-9][\w.-]*/[A-Za-z0-9][\w.-]*)(?:@([\w][\w./-]*))?$`)
	pageForm   = regexp.MustCompile(`^(?:https?://)?(?:www\.)?(?:huggingface|hf)\.co/([^/?#]+/[^/?#]+)(?:/tree/([^/?#]+))?/?(?:[?#].*)?$`)
	commitForm = regexp.MustCompile(`^[0-9a-f]{40}$`)
)

// Parse reads a name, also with timm's prefix hf-hub: or as the URL of the model's page. ok is false if text cannot be a name.
func Parse(text string) (n Name, ok bool) {
	if m := pageForm.FindStringSubmatch(text); m != nil {
		text = Name{m[1], strings.ReplaceAll(m[2], "%2F", "/")}.String()
	}
	m := nameForm.FindStringSubmatch(text)
	if m == nil || strings.Contains(text, "..") || strings.Contains(text, "--") {
		return n, false
	}
	return Name{m[1], m[2]}, true
}

// IsPinned reports whether the revision is a commit, which never changes.
func (n Name) IsPinned() bool { return commitForm.MatchString(n.Revision) }

// String writes the name as Parse reads it.
func (n Name) String() string {
	if n.Revision == "" {
		return n.Repo
	}
	return n.Repo + "@" + n.Revision
}
