module millrace/bench/mqload

go 1.26.0

require (
	github.com/rabbitmq/amqp091-go v1.16.0
	millrace v0.0.0
)

require golang.org/x/sys v0.50.0 // indirect

replace millrace => ../..
