chassis_module(NAME base LAYER 0
    SOURCES amount.c arena.c assert.c base64.c buf.c characters.c dead_stack.c decimal.c error.c fault.c hash.c heap.c hex.c host_port.c network.c json_lex.c json_text.c json_time.c
        prng.c scope.c siphash.c table.c text.c threads.c utf8.c words.c
    LIBS m)
