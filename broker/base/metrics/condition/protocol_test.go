package condition

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// script is a broker that gives its reports in turn, and then repeats the last.
type script []Report

func (s *script) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	resp := kmsg.NewPtrDescribeClusterResponse()
	Attach(resp, (*s)[0])
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	return resp, nil
}

func TestOnlyConditionsThatLastAreConfirmed(t *testing.T) {
	loading := func(partition int32) Condition {
		return New(Problem, CoordinatorDown, "loading").AboutPartition("t", partition).IfLasting()
	}
	full := New(Problem, DirFull, "full")
	for name, test := range map[string]struct {
		broker script
		want   Report
	}{
		"ends":           {script{{Conditions: List{loading(0), full}}, {Conditions: List{full}}}, Report{Conditions: List{full}}},
		"lasts":          {script{{Conditions: List{loading(0), loading(1)}}, {Conditions: List{loading(1)}}}, Report{Conditions: List{loading(1)}}},
		"moves on":       {script{{Conditions: List{loading(0)}}, {Conditions: List{loading(1)}}}, Report{}},
		"catches up":     {script{{MetadataVersion: -2}, {MetadataVersion: -1}, {}}, Report{}},
		"remains behind": {script{{MetadataVersion: -2}}, Report{MetadataVersion: -2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, err := Ask(t.Context(), &test.broker, Node)
			if err != nil {
				t.Fatal(err)
			}
			got := Confirm(t.Context(), &test.broker, Node, a, 0, time.Now().Add(time.Second)).Report
			if got.MetadataVersion != test.want.MetadataVersion || !slices.Equal(got.Conditions, test.want.Conditions) {
				t.Errorf("%s: got %+v, want %+v", name, got, test.want)
			}
		})
	}
}

func TestABoundedListKeepsItsWorstSeverity(t *testing.T) {
	var l List
	for i := range 1000 {
		l.Add(New(Warning, CertificateExpiry, "soon").About(fmt.Sprint(i)))
	}
	l.Add(New(Problem, CertificateExpiry, "expired").About("last"))
	l.Add(New(Unready, Fenced, "fenced"))
	got := l.Bounded()
	if len(got) != maxPerKind+2 || got[maxPerKind].Severity != Problem || got[maxPerKind].Transient || !got.Has(Fenced) {
		t.Errorf("got %+v", got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Report{Node: 1, Conditions: List{New(Problem, DirFull, "full")}, Controllers: []Report{{Node: 4}}}.Encode())
	f.Add([]byte("null"))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := Decode(text)
		if err != nil {
			return
		}
		r.Conditions = r.Conditions.Bounded()
		_, err = Decode(r.Encode())
		if err != nil {
			t.Error(err)
		}
	})
}
