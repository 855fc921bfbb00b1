/* tests/unit/node/tls/test_psk.c - which connections and datagrams a cluster secret admits. */
#include "node/tls/context.h"
#include "node/tls/psk.h"
#include "node/tls/session.h"

#include "tests/lib/unit.h"

struct side {
    struct options options;
    struct tls_session *session;
    struct buf received, output;
};

static struct side dialer, acceptor;
static const char MESSAGE[] = "a value that must stay private";

static void set_secrets(struct side *side, const char *own, const char *accepted)
{
    side->options.secret_size = strlen(own);
    memcpy(side->options.secret, own, strlen(own));
    side->options.accept_secret_size = strlen(accepted);
    memcpy(side->options.accept_secret, accepted, strlen(accepted));
}

/* Deliver the output of `from` byte by byte, and return the last status. */
static enum tls_status deliver(struct side *from, struct side *to)
{
    enum tls_status status = TLS_OK;

    for (size_t i = 0; i < from->output.size && status == TLS_OK; i++) {
        status = tls_session_receive(to->session, (struct bytes){from->output.data + i, 1},
                                     &to->received, &to->output);
    }
    buf_clear(&from->output);
    return status;
}

static void side_open(struct side *side)
{
    struct ssl_ctx_st *context = psk_context_new(&side->options);

    side->session =
        side == &dialer ? tls_session_connect(context, NULL) : tls_session_accept(context);
    tls_context_free(context);
    buf_init(&side->received, SIZE_MAX);
    buf_init(&side->output, SIZE_MAX);
    ck_assert(tls_session_receive(side->session, (struct bytes){0}, &side->received,
                                  &side->output) == TLS_OK);
}

static void side_close(struct side *side)
{
    tls_session_free(side->session);
    buf_release(&side->received);
    buf_release(&side->output);
}

/* Return whether the handshake succeeds. Both sides must agree on that. */
static bool connect_sides(void)
{
    side_open(&dialer);
    side_open(&acceptor);
    (void)deliver(&dialer, &acceptor);
    (void)deliver(&acceptor, &dialer);
    (void)deliver(&dialer, &acceptor);
    ck_assert(tls_session_is_established(dialer.session) ==
              tls_session_is_established(acceptor.session));
    return tls_session_is_established(dialer.session);
}

static void close_sides(void)
{
    side_close(&dialer);
    side_close(&acceptor);
}

static bool is_readable(struct bytes bytes)
{
    return memmem(bytes.data, bytes.size, "private", 7) != NULL;
}

TEST(one_secret_gives_an_encrypted_connection)
{
    set_secrets(&dialer, "secret", "");
    set_secrets(&acceptor, "secret", "");
    ck_assert(connect_sides());
    ck_assert(tls_session_send(dialer.session, bytes_of(MESSAGE), &dialer.output));
    ck_assert(!is_readable(buf_bytes(&dialer.output)));
    tls_session_end(dialer.session, &dialer.output);
    ck_assert(deliver(&dialer, &acceptor) == TLS_CLOSED);
    ck_assert(bytes_equal(buf_bytes(&acceptor.received), bytes_of(MESSAGE)));
    close_sides();
}

TEST(another_secret_is_refused_and_both_sides_learn_why)
{
    set_secrets(&dialer, "secret and more", "");
    set_secrets(&acceptor, "secret", "next");
    ck_assert(!connect_sides());
    ck_assert_ptr_nonnull(strstr(tls_session_error(dialer.session), "secret-file"));
    ck_assert_ptr_nonnull(strstr(tls_session_error(acceptor.session), "secret-file"));
    close_sides();
}

TEST(consecutive_steps_of_a_rotation_work_together)
{
    static const char *const STEPS[][2] = {
        {"old", ""}, {"old", "new"}, {"new", "old"}, {"new", ""}};
    uint8_t sealed[128], opened[128];

    for (size_t i = 0; i < 2 * (ARRAY_COUNT(STEPS) - 1); i++) {
        set_secrets(i % 2 == 0 ? &dialer : &acceptor, STEPS[i / 2][0], STEPS[i / 2][1]);
        set_secrets(i % 2 == 0 ? &acceptor : &dialer, STEPS[i / 2 + 1][0], STEPS[i / 2 + 1][1]);
        ck_assert(connect_sides());
        close_sides();
        struct bytes datagram = psk_seal_datagram(&dialer.options, bytes_of(MESSAGE), sealed);
        ck_assert(
            bytes_equal(psk_open_datagram(&acceptor.options, datagram, opened), bytes_of(MESSAGE)));
    }
}

TEST(a_replayed_record_ends_the_connection)
{
    struct buf record;

    set_secrets(&dialer, "secret", "");
    set_secrets(&acceptor, "secret", "");
    ck_assert(connect_sides());
    buf_init(&record, SIZE_MAX);
    ck_assert(tls_session_send(dialer.session, bytes_of(MESSAGE), &record));
    buf_put_bytes(&dialer.output, buf_bytes(&record));
    buf_put_bytes(&dialer.output, buf_bytes(&record));
    ck_assert(deliver(&dialer, &acceptor) == TLS_FAILED);
    ck_assert_uint_eq(acceptor.received.size, strlen(MESSAGE));
    buf_release(&record);
    close_sides();
}

TEST(a_datagram_is_private_and_any_change_is_rejected)
{
    uint8_t sealed[128], again[128], opened[128];

    set_secrets(&dialer, "secret", "");
    struct bytes datagram = psk_seal_datagram(&dialer.options, bytes_of(MESSAGE), sealed);
    ck_assert(!is_readable(datagram));
    ck_assert(!bytes_equal(datagram, psk_seal_datagram(&dialer.options, bytes_of(MESSAGE), again)));
    for (size_t at = 0; at < datagram.size; at++) {
        sealed[at] ^= 1;
        ck_assert_uint_eq(psk_open_datagram(&dialer.options, datagram, opened).size, 0);
        sealed[at] ^= 1;
        ck_assert_uint_eq(
            psk_open_datagram(&dialer.options, (struct bytes){sealed, at}, opened).size, 0);
    }
    set_secrets(&acceptor, "another", "a third");
    ck_assert_uint_eq(psk_open_datagram(&acceptor.options, datagram, opened).size, 0);
}

UNIT_MAIN(one_secret_gives_an_encrypted_connection,
          another_secret_is_refused_and_both_sides_learn_why,
          consecutive_steps_of_a_rotation_work_together, a_replayed_record_ends_the_connection,
          a_datagram_is_private_and_any_change_is_rejected)
