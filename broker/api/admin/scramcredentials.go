package admin

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// DescribeUserScramCredentials handles the DescribeUserScramCredentials request (key 50, version 0).
func (a *Admin) DescribeUserScramCredentials(_ server.Client, req *kmsg.DescribeUserSCRAMCredentialsRequest) *kmsg.DescribeUserSCRAMCredentialsResponse {
	im := a.image()
	var users []string
	mentions := map[string]int{}
	for _, u := range req.Users {
		if mentions[u.Name]++; mentions[u.Name] == 1 {
			users = append(users, u.Name)
		}
	}
	if len(req.Users) == 0 {
		for _, c := range im.ScramCredentials() {
			if len(users) == 0 || users[len(users)-1] != c.Name {
				users = append(users, c.Name)
			}
		}
	}
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	resp.ErrorMessage = new("") // Kafka sends no null message here
	for _, user := range users {
		resp.Results = append(resp.Results, describeUser(im, user, mentions[user] > 1))
	}
	return resp
}

func describeUser(im *meta.Image, user string, repeated bool) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	r := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user, ErrorMessage: new("")}
	if repeated {
		r.ErrorCode = kerr.DuplicateResource.Code
		r.ErrorMessage = kmsg.StringPtr("Cannot describe SCRAM credentials for the same user twice in a single request: " + user)
		return r
	}
	for _, mechanism := range []int8{meta.ScramSHA256, meta.ScramSHA512} {
		if c := im.ScramCredential(user, mechanism); c != nil {
			r.CredentialInfos = append(r.CredentialInfos,
				kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{Mechanism: mechanism, Iterations: c.Iterations})
		}
	}
	if len(r.CredentialInfos) == 0 {
		r.ErrorCode = kerr.ResourceNotFound.Code
		r.ErrorMessage = kmsg.StringPtr("Attempt to describe a user credential that does not exist: " + user)
	}
	return r
}
