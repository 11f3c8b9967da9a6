module example.com/orders

go 1.27

require (
	github.com/twmb/franz-go v1.22.6
	kbroker.test/kbroker v0.0.0
)

replace kbroker.test/kbroker => ../../../packaging/go
