#include "consensus/small_file.h"

#include "base/hash.h"
#include "journal/rewrite.h"

int small_file_read(struct chassis_disk *disk, const char *path, const char magic[8],
                    uint32_t format, struct chassis_buf *ret_payload, struct chassis_error *err)
{
    struct chassis_buf data = {0};
    int rc = chassis_disk_read_file(disk, path, SMALL_FILE_BYTES_MAX, &data, err);
    if (rc == -2 /* ENOENT */ || rc == CHASSIS_NOT_FOUND) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no file '%s'", path);
    }
    if (rc != 0) {
        return rc;
    }
    struct chassis_view payload = {0};
    if (data.len < SMALL_FILE_HEADER_LEN || memcmp(data.data, magic, 8) != 0) {
        rc = chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged at offset 0: no %.8s header",
                               path, magic);
    } else if (chassis_get_le32(data.data + 12) != data.len - SMALL_FILE_HEADER_LEN) {
        rc = chassis_error_set(
            err, CHASSIS_CORRUPT, "'%s' is damaged at offset 12: length %u, but %zu bytes follow",
            path, chassis_get_le32(data.data + 12), data.len - SMALL_FILE_HEADER_LEN);
    } else {
        payload = chassis_view(data.data + SMALL_FILE_HEADER_LEN, data.len - SMALL_FILE_HEADER_LEN);
        uint32_t crc = chassis_crc32c(chassis_crc32c(0, data.data, 16), payload.data, payload.len);
        if (crc != chassis_get_le32(data.data + 16)) {
            rc = chassis_error_set(err, CHASSIS_CORRUPT,
                                   "'%s' is damaged at offset %d: wrong checksum", path,
                                   SMALL_FILE_HEADER_LEN);
        } else if (chassis_get_le32(data.data + 8) > format) { /* after the checksum over it */
            rc = chassis_error_set(err, CHASSIS_BAD_VERSION,
                                   "'%s' has format %u at offset 8, this program knows up to %u",
                                   path, chassis_get_le32(data.data + 8), format);
        }
    }
    if (rc == 0) {
        chassis_buf_append_view(ret_payload, payload);
    }
    chassis_buf_fini(&data);
    return rc;
}

int small_file_write(struct chassis_disk *disk, const char *path, const char magic[8],
                     uint32_t format, struct chassis_view payload, struct chassis_error *err)
{
    struct chassis_buf data = {0};
    chassis_buf_append(&data, magic, 8);
    chassis_buf_append_le32(&data, format);
    chassis_buf_append_le32(&data, (uint32_t)payload.len);
    uint32_t crc = chassis_crc32c(chassis_crc32c(0, data.data, 16), payload.data, payload.len);
    chassis_buf_append_le32(&data, crc);
    chassis_buf_append_view(&data, payload);
    int rc = chassis_rewrite_file(disk, path, chassis_buf_view(&data), err);
    chassis_buf_fini(&data);
    return rc;
}

void small_read_text(struct chassis_reader *r, char *out, size_t size)
{
    struct chassis_view v = chassis_read_block(r);
    out[0] = '\0';
    if (r->bad || v.len >= size || (v.len != 0 && memchr(v.data, 0, v.len) != NULL)) {
        r->bad = true;
    } else if (v.len != 0) {
        memcpy(out, v.data, v.len);
        out[v.len] = '\0';
    }
}

void small_read_array(struct chassis_reader *r, uint8_t *out, size_t len)
{
    struct chassis_view v = chassis_read_bytes(r, len);
    if (!r->bad) {
        memcpy(out, v.data, len);
    }
}
