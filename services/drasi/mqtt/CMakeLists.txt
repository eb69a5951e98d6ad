drasi_plugin(mqtt libmosquitto client.c filters.c message.c retained.c source.c)
