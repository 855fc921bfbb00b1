#include "redis/script/intern.h"

#include "base/hash.h"
#include "redis/script/vm.h"

#include <lauxlib.h>
#include <lua.h>

enum {
    SAMPLED_SIZE_MIN = 32, /* Lua hashes all bytes of a shorter string. */
    STRINGS_MIN = 256,     /* Fewer strings are cheap even if they all share a chain. */
    GROUP_MIN = 64,        /* The strings of a group of this size count as similar. */
};

/* Entries are numbered from 1, like their strings in the Lua table, and 0 is none. */
struct intern_entry {
    struct bytes text;
    uint32_t next; /* In its group. */
};

struct intern_group {
    uint32_t count, first;
};

/* Strings with equal samples share a chain in Lua. A wrong guess here would only cost time. */
static struct intern_group *group_of(const struct intern *intern, struct bytes text)
{
    uint8_t sample[SAMPLED_SIZE_MIN];
    size_t step = text.size / SAMPLED_SIZE_MIN + 1, count = text.size / step;

    for (size_t i = 0; i < count; i++) {
        sample[i] = text.data[text.size - 1 - i * step];
    }
    return &intern->groups[hash_seeded((struct bytes){sample, count}, text.size) %
                           intern->groups_count];
}

/* Return the slot that holds the entry of `text`, or the empty slot where it belongs. */
static uint32_t *slot_of(const struct intern *intern, struct bytes text)
{
    for (size_t at = hash_xxh3(text);; at++) {
        uint32_t *slot = &intern->slots[at % intern->slots_count];
        vm_charge(intern->lua, 4 + text.size / 64);
        if (*slot == 0 || bytes_equal(intern->entries[*slot].text, text)) {
            return slot;
        }
    }
}

void intern_note(struct intern *intern, struct bytes text)
{
    vm_charge(intern->lua, 2);
    if (text.size < SAMPLED_SIZE_MIN) {
        return;
    }
    if (intern->pass == INTERN_COUNTING) {
        intern->long_count++;
        return;
    }
    struct intern_group *group = group_of(intern, text);
    if (intern->pass == INTERN_GROUPING) {
        group->count++;
        intern->similar_count += group->count == GROUP_MIN ? GROUP_MIN : group->count > GROUP_MIN;
        return;
    }
    uint32_t *slot = group->count >= GROUP_MIN ? slot_of(intern, text) : NULL;
    if (slot != NULL && *slot == 0) {
        ASSERT(intern->entries_count < intern->similar_count);
        *slot = ++intern->entries_count;
        intern->entries[*slot] = (struct intern_entry){text, group->first};
        group->first = *slot;
    }
}

/* Create the strings of a group from `next` on, each inside the allocation of the one before. If
 * the C stack is nearly full, the pending strings are linked first, and the outermost call goes on.
 */
static void create_strings(void *context)
{
    struct intern *intern = context;

    if (++intern->depth == GROUP_MIN) {
        vm_taint(intern->lua); /* The long chain would slow down the next script. */
    }
    while (intern->next != 0 && (intern->depth == 1 || vm_has_stack_room(intern->lua))) {
        uint32_t number = intern->next;
        intern->next = intern->entries[number].next;
        bool is_new =
            vm_push_bytes_nested(intern->lua, intern->entries[number].text, create_strings, intern);
        lua_rawseti(intern->lua, intern->anchor, (int)number);
        vm_charge(intern->lua, 4);
        if (is_new && intern->depth > 1) {
            break;
        }
    }
    intern->depth--;
}

static void *push_zeroed(lua_State *lua, size_t size)
{
    return memset(lua_newuserdata(lua, size), 0, size);
}

void intern_prepare(struct intern *intern, lua_State *lua, size_t input_size,
                    void (*scan)(struct intern *intern, void *input), void *input)
{
    *intern = (struct intern){.lua = lua, .anchor = lua_gettop(lua) + 1};
    if (input_size >= STRINGS_MIN * SAMPLED_SIZE_MIN) {
        scan(intern, input);
    }
    if (intern->long_count < STRINGS_MIN) {
        lua_pushnil(lua);
        return;
    }
    luaL_checkstack(lua, 8, "too many values");
    intern->groups_count = intern->long_count / 8;
    intern->groups = push_zeroed(lua, intern->groups_count * sizeof(*intern->groups));
    intern->pass = INTERN_GROUPING;
    scan(intern, input);
    if (intern->similar_count == 0) {
        return;
    }
    size_t entries_size = (intern->similar_count + 1) * sizeof(*intern->entries);
    intern->slots_count = 2 * intern->similar_count;
    uint8_t *memory = push_zeroed(lua, entries_size + intern->slots_count * sizeof(uint32_t));
    intern->entries = (void *)memory;
    intern->slots = (void *)(memory + entries_size);
    intern->pass = INTERN_COLLECTING;
    scan(intern, input);

    int count = (int)intern->entries_count;
    lua_createtable(lua, count + 2, 0);
    lua_insert(lua, intern->anchor);
    lua_rawseti(lua, intern->anchor, count + 1);
    lua_rawseti(lua, intern->anchor, count + 2);
    lua_gc(lua, LUA_GCSTOP, 0);
    for (size_t i = 0; i < intern->groups_count; i++) {
        intern->next = intern->groups[i].first;
        create_strings(intern);
    }
    lua_gc(lua, LUA_GCRESTART, 0);
}

void intern_push(const struct intern *intern, struct bytes text)
{
    bool may_exist = intern->entries_count > 0 && text.size >= SAMPLED_SIZE_MIN;
    uint32_t number = may_exist ? *slot_of(intern, text) : 0;

    if (number != 0) {
        lua_rawgeti(intern->lua, intern->anchor, (int)number);
    } else {
        vm_push_bytes(intern->lua, text);
    }
}
