# What size.py measures. An image holds what its functions need of the C library and of libgcc.
TESTS := $(dir $(abspath $(lastword $(MAKEFILE_LIST))))
include $(TESTS)../../../examples/sensor/mps2/Makefile

library.elf: $(LIBRARY)
	$(LINK) -nostartfiles -e draft_open -u draft_publish -u draft_publish_binary -u draft_exchange \
	    -u draft_set_trouble -u draft_time_ms $^ -o $@
tls-$(TLS).elf: $(CRYPTO)
	echo 'struct draft_tls tls;' | $(LINK) -nostartfiles -e draft_tls_open -u tls $^ \
	    -include draft_mbedtls.h -x c - -o $@
stack.elf: $(TESTS)stack.c $(LIBRARY)
	$(LINK) $(FOR_QEMU) -I$(ROOT)/tests $^ -o $@
