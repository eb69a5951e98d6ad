/* The state of a device. Part of draft_device.h, so that firmware can reserve its memory. */
#if DRAFT_UNIT < 1 || 32 % DRAFT_UNIT != 0 || DRAFT_BATCH < 1 || DRAFT_BATCH > 8192
#error "DRAFT_UNIT is 1, 2, 4, 8, 16 or 32, and DRAFT_BATCH is 1 to 8192"
#endif

#define DRAFT_RECORD   224 /* bytes of the largest record */
#define DRAFT_COMMANDS 4   /* of one request */

struct draft_place {   /* in the memory */
    uint32_t turn, at; /* the sector, and the offset within it */
    uint64_t sequence; /* of the next event from here on */
};

struct draft_device {
    struct draft_setup setup;
    /* draft_memory.c */
    uint64_t store;                /* the memory's id */
    struct draft_place next;       /* where the next record goes */
    uint32_t done[DRAFT_COMMANDS]; /* fingerprints of the last commands, newest first */
    /* draft_device.c */
    struct draft_place unsent;
    uint64_t stored, revision; /* from the last answer */
    uint64_t clock_ms;         /* Unix time at uptime 0; 0 = not known */
    uint64_t heard_ms;         /* uptime of the last answer */
    uint64_t fresh;            /* sequence of the first event since the start */
    uint64_t resume_ms;
    uint32_t random, pause_ms, trouble;
    int32_t results[DRAFT_COMMANDS];
    uint64_t answered[DRAFT_COMMANDS];
    uint8_t n_answers;
    bool met; /* Catalyst has answered since the start */
    bool connected, read_failed;
    /* Buffers of draft_http.c and draft_memory.c. */
    uint8_t io_at, io_len, io[128];
    uint8_t record[DRAFT_RECORD];
};
