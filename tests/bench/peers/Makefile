# The peers that CMake does not build. lib/peers.py copies this folder to build/deps/peers, and runs make there.
USR := $(CURDIR)/root/usr
LIB := $(USR)/lib/$(shell $(CC) -print-multiarch)
GO_BUILD := CC=gcc go build -buildvcs=false -tags=libsqlite3
TRAEFIK_VERSION := 3.7.1

.DELETE_ON_ERROR:

versions: unpack.sh
	bash unpack.sh $(CURDIR)
bin/h2o: h2o_rest.c versions
	$(CC) -O2 -Wall -idirafter $(USR)/include -o $@ $< $(LIB)/libyyjson.so -Wl,-rpath,$(LIB) \
		-lh2o-evloop -lsqlite3 -lssl -lcrypto

bin/traefik: traefik-$(TRAEFIK_VERSION)/bin/traefik
	ln -sf ../$< $@
traefik-$(TRAEFIK_VERSION)/bin/traefik:
	micromamba create -q -y -p $(CURDIR)/traefik-$(TRAEFIK_VERSION) --override-channels -c conda-forge \
		traefik=$(TRAEFIK_VERSION)

bin/go: go/rest/main.go go/go.mod
	cd go/rest && CGO_ENABLED=1 $(GO_BUILD) -o $(CURDIR)/$@
bin/grpc-go: go/grpc/main.go go/go.mod relay.proto
	cd go && $(GO_BUILD) -o $(CURDIR)/bin/ tool
	PATH=$(CURDIR)/bin:$$PATH protoc --go_out=go/grpc --go-grpc_out=go/grpc relay.proto
	cd go/grpc && $(GO_BUILD) -o $(CURDIR)/$@
bin/etcd: etcd/go.mod
	cd etcd && $(GO_BUILD) -o $(CURDIR)/$@ go.etcd.io/etcd/server/v3
# The release that the tests install. Theirs is not optimized.
bin/nats-server: ../brokers/nats/installed
	CGO_ENABLED=0 GOBIN=$(CURDIR)/bin go install github.com/nats-io/nats-server/v2@$$(cut -d ' ' -f 1 $<)
	touch $@

# pins.lock is Cargo.lock without the registry's address, which is taken from the machine's cargo.
rust/Cargo.lock: rust/pins.lock rust/Cargo.toml
	cd rust && cargo generate-lockfile && source=$$(grep -m 1 '^source = ' Cargo.lock) && \
		sed "/^checksum = /i $$source" pins.lock >Cargo.lock
bin/axum bin/tonic: bin/%: rust/src/bin/%.rs rust/Cargo.lock rust/build.rs relay.proto
	cd rust && cargo build --release --locked --bin $*
	cp -f rust/target/release/$* $@

# Run this one in the source folder. It moves to the newest crates that Cargo.toml allows.
.PHONY: pins
pins:
	cd rust && cargo generate-lockfile && grep -v '^source = ' Cargo.lock >pins.lock && rm Cargo.lock
