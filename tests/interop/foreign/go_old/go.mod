// A module of its own, because ../go has a newer kafka-go. The codecs have the same versions as
// there, so that both share Go's build cache.
module kbroker.compat/foreign/old

go 1.27

require github.com/segmentio/kafka-go v0.4.47

require (
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/pierrec/lz4/v4 v4.2.1 // indirect
)
