package controller

// AdminRequestsWaiting returns the number of admin requests that wait for their turn.
func (c *Controller) AdminRequestsWaiting() int {
	_, waiting := c.adminTurn.Usage()
	return waiting
}

// TokenLimits returns the config that applies to new delegation tokens.
var TokenLimits = tokenLimits

// ProposalsWaiting returns the number of ISR changes that the next commit of them would take.
func (c *Controller) ProposalsWaiting() int {
	c.proposals.mu.Lock()
	defer c.proposals.mu.Unlock()
	if c.proposals.open == nil {
		return 0
	}
	return len(c.proposals.open.items)
}
