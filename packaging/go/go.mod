module kbroker.test/kbroker

go 1.27
