package transport

import "millrace/net/fair"

// maxCallsPerUser bounds one user's requests at the controller, which serves one at a time anyway.
const maxCallsPerUser = 4

// UserSlots divide the calls of AdminLane among users. They leave a quarter for the node's own calls.
type UserSlots struct{ Changes, Reads *fair.Semaphore }

// NewUserSlots returns the slots of one node.
func NewUserSlots() UserSlots {
	return UserSlots{fair.NewSemaphore(MaxCalls/2, maxCallsPerUser), fair.NewSemaphore(MaxCalls/4, maxCallsPerUser)}
}
