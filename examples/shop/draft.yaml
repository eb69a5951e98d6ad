# The shop on the platform of ./dev up.
name: shop
endpoint: 127.0.0.1:2221

build: cmake -G Ninja -B build --log-level=warning && cmake --build build
watch: ["*CMakeLists.txt", "*.c", "*.h", "*.proto", "*.sql"]

environment:
  DRAFT_BROKERS_CATALYST_URL: catalyst
  DRAFT_SERVICE_LOGGING_FORMAT: console

services:
  - name: stream
    command: dctl streams create shop --take 'type=order.>' --take 'type=invoice.>'
    once: true
  - name: extension
    command: dctl extensions publish -f deploy/invoice.yaml
    once: true
  - name: query
    command: dctl queries apply -f deploy/revenue.yaml
    once: true
    watch: [deploy/revenue.yaml]
  - name: catalog
    command: build/catalog
    ports: auto
  - name: billing
    command: build/billing
    ports: auto
  - name: orders
    command: build/orders
    ports: auto
    instances: 2
  - name: renderer
    command: build/renderer
    ports: auto
