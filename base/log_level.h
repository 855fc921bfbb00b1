/* base/log_level.h - the severity of a line in a node's log. */
#pragma once

/* LOG_AUDIT is shown as "info", but is above every value of log-level. */
enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARNING, LOG_ERROR, LOG_AUDIT };
