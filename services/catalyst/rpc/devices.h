/* The port for devices, and the services of draft.device.v1.
 *
 * Threads: the loop. The port's thread reads the secret, which does not change once it is there.
 * Ownership: struct cat_device_port is the caller's, zeroed at first, and outlives chassis_run.
 * The caller then frees `secret`.
 */
#ifndef CAT_RPC_DEVICES_H
#define CAT_RPC_DEVICES_H

#include "base/host_port.h"
#include "catalyst/devices/devices.h"
#include "catalyst/rpc/rpc.h"
#include "config/keys.h"
#include "platform/informer.h"

enum { CAT_EXCHANGE_BYTES_MAX = 16 << 10 };

#define CAT_DEVICE_KEYS(KEY)                                                                       \
    KEY(port, INT, "catalyst.devices.port", "0",                                                   \
        "Port for devices, usually 2520; 0 = none. It serves only DeviceService/Exchange.",        \
        .min = 0, .max = 65535)                                                                    \
    KEY(address, STRING, "catalyst.devices.address", "",                                           \
        "Address of that port; empty = service.network.bind_address.")                             \
    KEY(tls, BOOL, "catalyst.devices.tls", "true",                                                 \
        "Devices speak TLS with their keys. false = plain HTTP with tokens, which needs "          \
        "service.network.plaintext.")                                                              \
    KEY(secret_file, STRING, "catalyst.devices.secret", "",                                        \
        "File from which the keys of all devices and sites are derived; empty = "                  \
        "\"devices.secret\" in the data directory. Created while there are none.")
extern const struct chassis_config_key cat_device_keys[];

struct cat_device_port {
    CONFIG_FIELDS(CAT_DEVICE_KEYS)

    struct chassis *chassis;
    const struct cat_service *catalyst;
    struct cat_devices *devices; /* NULL between terms */
    struct chassis_buf secret;
    uint8_t digest[8]; /* of the secret, in a cluster */
    bool unsaved;      /* the secret was derived, and is in no file yet */
    struct chassis_client *blueprint;
    struct chassis_service exchange;
    const struct chassis_server_method *method; /* of `exchange`, as the server has it */
    bool optional;                /* the process starts even if the port cannot be opened */
    struct chassis_error failure; /* why it is not open */
    struct chassis_timer retry;
    struct chassis_http *http;
    char listen_at[HOST_PORT_SIZE];
    struct informer informer;
    void (*closed)(void *data); /* of the devices */
    void *closed_data;
    struct chassis_task stopping;
    void (*stopped)(void *data); /* of the listener */
    void *stopped_data;
};

/* After the runner and the closer of the term were added: this starts later and closes earlier. */
void cat_device_port_add(struct chassis *c, const struct cat_service *catalyst,
                         struct cat_device_port *port);
/* The devices of one term, after its groups have opened and before they close. */
int cat_device_port_open(struct cat_device_port *port, struct chassis_error *err);
void cat_device_port_close(struct cat_device_port *port, void (*closed)(void *data), void *data);
/* Reads or creates the secret, once. */
int cat_device_port_secret(struct cat_device_port *port, struct chassis_error *err);

struct chassis_service cat_device_service(struct cat_device_port *port);
struct chassis_service cat_device_admin_service(struct cat_device_port *port);

#endif
