chassis_module(NAME otlp LAYER 3 SOURCES exporter.c DEPS base log metrics os fetch trace)
