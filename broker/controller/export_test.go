package controller

// AdminRequestsWaiting returns the number of admin requests that wait for their turn.
func (c *Controller) AdminRequestsWaiting() int {
	_, waiting := c.adminTurn.Usage()
	return waiting
}

// TokenLimits returns the config that applies to new delegation tokens.
var TokenLimits = tokenLimits
