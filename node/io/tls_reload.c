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

bool tls_reload_init(struct tls_reload *reload, uv_loop_t *uv, struct log *log,
                     const struct options *options)
{
    char error[TLS_ERROR_SIZE];

    *reload = (struct tls_reload){.uv = uv, .log = log};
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
    ASSERT(!reload->is_running);
    certificate_release(&reload->certificate);
}

static void run_job(uv_work_t *work)
{
    struct tls_reload_job *job = CONTAINER_OF(work, struct tls_reload_job, work);
    const struct options_tls options = job->certificate.options;

    job->reads_files = job->reads_files || certificate_is_due(&job->certificate);
    job->is_loaded = job->reads_files && certificate_load(&job->certificate, &options, job->error);
}

static void start_job(struct tls_reload *reload);

static void adopt_result(struct tls_reload *reload)
{
    const struct tls_reload_job *job = &reload->job;

    certificate_release(&reload->certificate);
    reload->certificate = job->certificate;
    if (job->is_loaded) {
        log_certificate(reload, "reloaded tls-cert-file");
    } else if (job->reads_files && strcmp(job->error, reload->last_error) != 0) {
        log_change(reload->log, LOG_ERROR, "%s; the previous certificate stays in use", job->error);
        memcpy(reload->last_error, job->error, strlen(job->error) + 1);
    }
}

static void end_job(uv_work_t *work, int status)
{
    struct tls_reload *reload = work->data;

    ASSERT(status == 0); /* Nothing is ever cancelled. */
    reload->is_running = false;
    if (reload->is_job_obsolete) {
        certificate_release(&reload->job.certificate);
    } else {
        adopt_result(reload);
    }
    if (reload->is_requested) {
        start_job(reload);
    }
}

static void start_job(struct tls_reload *reload)
{
    if (reload->is_running) {
        return;
    }
    reload->job = (struct tls_reload_job){.work.data = reload,
                                          .certificate = certificate_copy(&reload->certificate),
                                          .reads_files = reload->is_requested};
    reload->is_running = true;
    reload->is_requested = reload->is_job_obsolete = false;
    int result = uv_queue_work(reload->uv, &reload->job.work, run_job, end_job);
    ASSERT(result == 0);
}

void tls_reload_now(struct tls_reload *reload)
{
    if (reload->certificate.context != NULL) {
        reload->last_error[0] = '\0';
        reload->is_requested = true;
        start_job(reload);
    }
}

bool tls_reload_with(void *context, const struct options_tls *options, bool is_trial,
                     struct buf *error)
{
    struct tls_reload *reload = context;
    struct certificate copy = certificate_copy(&reload->certificate);
    char text[TLS_ERROR_SIZE];
    bool is_loaded = certificate_load(is_trial ? &copy : &reload->certificate, options, text);

    certificate_release(&copy);
    if (!is_loaded) {
        buf_printf(error, "%s", text);
    } else if (!is_trial) {
        reload->is_job_obsolete = true;
        log_certificate(reload, "reloaded tls-cert-file");
    }
    return is_loaded;
}

void tls_reload_tick(struct tls_reload *reload)
{
    if (reload->certificate.context == NULL) {
        return;
    }
    start_job(reload);
    if (--reload->ticks_until_warning == 0) {
        log_certificate(reload, "tls-cert-file");
    }
}
