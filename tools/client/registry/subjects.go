package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
)

// Client has the calls of the REST API that people use. A refusal is a *schemas.Error.
type Client struct{ schemas.Transport }

// Latest stands for the newest version of a subject that is not deleted.
const Latest = -1

// Refused reports whether err is a refusal with one of the codes.
func Refused(err error, codes ...int) bool {
	refusal, ok := errors.AsType[*schemas.Error](err)
	return ok && slices.Contains(codes, refusal.Code)
}

func get[Answer any](ctx context.Context, c Client, target string) (answer Answer, err error) {
	err = c.Call(ctx, http.MethodGet, target, nil, &answer)
	return answer, err
}

// getAll is get for a list that may need several responses.
func getAll[Item any](ctx context.Context, c Client, target string) ([]Item, error) {
	all := []Item{}
	for item, err := range schemas.List[Item](ctx, c.Transport, target) {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

func versionPath(subject string, version int32) string {
	if version == Latest {
		return schemas.SubjectPath(subject) + "/versions/latest"
	}
	return fmt.Sprintf("%s/versions/%d", schemas.SubjectPath(subject), version)
}

// TopicOf returns the topic whose keys or values a subject describes by its name, or "".
func TopicOf(subject string) string {
	for _, suffix := range []string{"-key", "-value"} {
		if topic, ok := strings.CutSuffix(subject, suffix); ok {
			return topic
		}
	}
	return ""
}

// Subjects returns the names of the subjects, with those that are soft-deleted if deleted is set.
func (c Client) Subjects(ctx context.Context, deleted bool) ([]string, error) {
	return getAll[string](ctx, c, fmt.Sprint("/subjects?deleted=", deleted))
}

// Versions returns the numbers of a subject's versions in ascending order, with the soft-deleted ones if deleted is set.
func (c Client) Versions(ctx context.Context, subject string, deleted bool) ([]int32, error) {
	numbers, err := get[[]int32](ctx, c, fmt.Sprint(schemas.SubjectPath(subject), "/versions?deleted=", deleted))
	slices.Sort(numbers)
	return numbers, err
}

// Version returns a version of a subject. One that is named by its number may be soft-deleted.
func (c Client) Version(ctx context.Context, subject string, version int32) (schemas.Version, error) {
	return get[schemas.Version](ctx, c, fmt.Sprint(versionPath(subject, version), "?deleted=", version != Latest))
}

// Listing selects versions.
type Listing struct {
	Prefix              string // of the subjects
	LatestOnly, Deleted bool
}

// List calls each for the selected versions, without their texts, also for those that it has read before an error.
func (c Client) List(ctx context.Context, l Listing, each func(schemas.Version)) error {
	query := url.Values{"subjectPrefix": {l.Prefix}, "latestOnly": {strconv.FormatBool(l.LatestOnly)}, "deleted": {strconv.FormatBool(l.Deleted)}}
	for v, err := range schemas.List[schemas.Version](ctx, c.Transport, "/schemas?"+query.Encode()) {
		if err != nil {
			return err
		}
		v.Text, v.Type, v.Metadata, v.RuleSet = "", v.Language(), nil, nil
		each(v)
	}
	return nil
}

// Schema returns the schema with an ID, which is a number or a GUID.
func (c Client) Schema(ctx context.Context, id string) (schemas.Version, error) {
	if number, err := strconv.ParseInt(id, 10, 32); err == nil {
		v, err := get[schemas.Version](ctx, c, fmt.Sprint("/schemas/ids/", number))
		v.ID = int32(number)
		return v, err
	}
	return get[schemas.Version](ctx, c, "/schemas/guids/"+url.PathEscape(id))
}

// Place names a version of a subject.
type Place struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Places returns the versions that have the schema with an ID, with the soft-deleted ones if deleted is set.
func (c Client) Places(ctx context.Context, id int32, deleted bool) ([]Place, error) {
	return getAll[Place](ctx, c, fmt.Sprintf("/schemas/ids/%d/versions?deleted=%t", id, deleted))
}

// maxReferrers bounds the result of Referrers, which takes a request for each schema.
const maxReferrers = 20

// Referrers returns the first versions that refer to a version, and whether there may be more.
func (c Client) Referrers(ctx context.Context, subject string, version int32) (all []Place, more bool, _ error) {
	ids, err := get[[]int32](ctx, c, fmt.Sprint(versionPath(subject, version), "/referencedby?limit=", maxReferrers+1))
	for i, id := range ids {
		if i == maxReferrers || len(all) >= maxReferrers {
			more = true
			break
		}
		places, err := get[[]Place](ctx, c, fmt.Sprintf("/schemas/ids/%d/versions?limit=%d", id, maxReferrers+1))
		if err != nil && !Refused(err, schemas.SchemaNotFound, schemas.Forbidden) {
			return nil, false, err
		}
		all, more = append(all, places...), more || err != nil
	}
	return all[:min(len(all), maxReferrers)], more || len(all) > maxReferrers, err
}

// Check tests a schema against the compatibility level of a subject, as Register would. Any valid schema suits a new subject.
func (c Client) Check(ctx context.Context, subject string, d schema.Definition, normalize bool) (v schemas.Verdict, err error) {
	target := fmt.Sprint("/compatibility", schemas.SubjectPath(subject), "/versions?verbose=true&normalize=", normalize)
	if err = c.Call(ctx, http.MethodPost, target, d, &v); Refused(err, schemas.SubjectNotFound) {
		return schemas.Verdict{Compatible: true}, nil
	}
	return v, err
}

// Incompatible is the error of Register for a schema that the subject's level does not allow. It has the reasons.
type Incompatible []string

func (Incompatible) Error() string { return "the schema is not compatible" }

// Register adds a version to a subject, unless it has one with this schema already.
func (c Client) Register(ctx context.Context, subject string, d schema.Definition, normalize bool) (v schemas.Version, isNew bool, err error) {
	path, query := schemas.SubjectPath(subject), fmt.Sprint("?normalize=", normalize)
	if c.Call(ctx, http.MethodPost, path+query, d, &v) == nil {
		return v, false, nil
	}
	err = c.Call(ctx, http.MethodPost, path+"/versions"+query, d, &v)
	if Refused(err, schemas.Incompatible, 100*schemas.Incompatible+1) { // registries differ
		if verdict, _ := c.Check(ctx, subject, d, normalize); !verdict.Compatible && len(verdict.Messages) > 0 {
			err = Incompatible(verdict.Messages)
		}
	}
	if err == nil && v.Version == 0 { // some registries answer only with the ID
		err = c.Call(ctx, http.MethodPost, path+query, d, &v)
	}
	return v, true, err
}

// Delete deletes a version, or all versions if version is 0. A permanent deletion includes the soft one that must precede it.
func (c Client) Delete(ctx context.Context, subject string, version int32, permanent bool) error {
	path := schemas.SubjectPath(subject)
	if version != 0 {
		path = versionPath(subject, version)
	}
	err := c.Call(ctx, http.MethodDelete, path, nil, new(any))
	if permanent && (err == nil || Refused(err, schemas.SubjectSoftDeleted, schemas.VersionSoftDeleted)) {
		err = c.Call(ctx, http.MethodDelete, path+"?permanent=true", nil, new(any))
	}
	return err
}

// Consequences says what a deletion breaks.
func Consequences(permanent bool) []string {
	records := "Existing records stay readable."
	if permanent {
		records = "Existing records with a deleted schema can never be decoded again, unless another subject has the same schema."
	}
	return []string{"Producers that look up a deleted version will fail, and new versions are no longer checked against it.", records}
}
