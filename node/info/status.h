/* node/info/status.h - declarations of status.c. */
#pragma once

#include "node/session/env.h"

/* One word for how a member is. */
const char *info_member_state(const struct view_member *member);
/* Who has left may still answer: it is no member any more. */
unsigned info_count_live(const struct view *view);
/* "12s", "5m", "3h", "2d" */
void info_age_text(uint64_t ms, char text[24]);
/* The cluster as this node sees it, for people and as JSON. */
void info_put_status(struct clients *clients, struct buf *out);
/* "name":"text", escaped. */
void info_put_json_text(struct buf *out, const char *name, const char *text);
void info_put_status_json(struct clients *clients, struct buf *out);
