#include "node/io/tls_reload.h"

#include <string.h>

enum { DAY_S = 24 * 60 * 60, WARN_BEFORE_S = 14 * DAY_S };

static void log_certificate(struct tls_reload *reload, const char *prefix)
{
    char text[TLS_ERROR_SIZE];
    bool is_valid = certificate_describe(&reload->certificate, text);
    int64_t left_s = certificate_seconds_left(&reload->certificate);
    enum log_level level = !is_valid ? LOG_ERROR : left_s < WARN_BEFORE_S ? LOG_WARNING : LOG_INFO;

    log_change(reload->log, level, "%s %s: the certificate %s%s", prefix,
               reload->certificate.options.cert_file, text,
               is_valid ? "" : ", so clients reject it; replace the file");
    int64_t next_s = left_s >= WARN_BEFORE_S ? left_s - WARN_BEFORE_S
                     : left_s >= 0           ? MIN(left_s, (int64_t)DAY_S)
                                             : DAY_S;
    reload->ticks_until_warning = (uint64_t)next_s + 2;
    reload->last_error[0] = '\0';
}

bool tls_reload_init(struct tls_reload *reload, struct log *log, const struct options *options)
{
    char error[TLS_ERROR_SIZE];

    *reload = (struct tls_reload){.log = log};
    if (options->tls.cert_file[0] == '\0') {
        return true;
    }
    if (!certificate_load(&reload->certificate, &options->tls, error)) {
        log_line(log, LOG_ERROR, "%s", error);
        return false;
    }
    log_certificate(reload, "loaded tls-cert-file");
    if (options->http_listen[0] != '\0' && !options->tls.http) {
        log_line(log, LOG_WARNING, "http-listen is not encrypted; set tls-http yes for HTTPS");
    }
    return true;
}

void tls_reload_release(struct tls_reload *reload)
{
    certificate_release(&reload->certificate);
}

static void reload_files(struct tls_reload *reload)
{
    const struct options_tls options = reload->certificate.options;
    char error[TLS_ERROR_SIZE];

    if (certificate_load(&reload->certificate, &options, error)) {
        log_certificate(reload, "reloaded tls-cert-file");
    } else if (strcmp(error, reload->last_error) != 0) {
        log_change(reload->log, LOG_ERROR, "%s; the previous certificate stays in use", error);
        memcpy(reload->last_error, error, strlen(error) + 1);
    }
}

void tls_reload_now(struct tls_reload *reload)
{
    if (reload->certificate.context != NULL) {
        reload->last_error[0] = '\0';
        reload_files(reload);
    }
}

bool tls_reload_with(void *context, const struct options_tls *options, struct buf *error)
{
    struct tls_reload *reload = context;
    char text[TLS_ERROR_SIZE];

    if (!certificate_load(&reload->certificate, options, text)) {
        buf_printf(error, "%s", text);
        return false;
    }
    log_certificate(reload, "reloaded tls-cert-file");
    return true;
}

void tls_reload_tick(struct tls_reload *reload)
{
    if (reload->certificate.context == NULL) {
        return;
    }
    if (certificate_is_due(&reload->certificate)) {
        reload_files(reload);
    }
    if (--reload->ticks_until_warning == 0) {
        log_certificate(reload, "tls-cert-file");
    }
}
