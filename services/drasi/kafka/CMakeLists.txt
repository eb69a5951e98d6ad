draft_drasi_plugin(kafka rdkafka client.c source.c)
