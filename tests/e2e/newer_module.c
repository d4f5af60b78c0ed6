// A Redis module for newer_test.py. It imitates some commands of Redis 8.10, and adds invented ones
// (NEW.*) that azimuth cannot know. Their command flags are imprecise on purpose, like those of the
// real commands. The module needs Redis 7.0 or later, and compiles without Redis's headers.
//
//   HIMPORT PREPARE name field | SET key name value | DISCARD name
//       These manage and use a connection's fieldsets, which here have only one field each.
//   TS.READ key from BLOCK ms n, NEW.WAIT key ms
//       These block for `ms` milliseconds.
//   NEW.KEEP value, NEW.RECALL
//       These store and return a value that belongs to the connection.
//   SUNIONCARD 1 key, NEW.CARD word key, JSON.GET key, FT.SEARCH word key
//       These return the result of SCARD for `key`.
#include <stddef.h>

static int (*find)(const char* name, void* function);

static void* look_up(const char* name) {
  void* function = NULL;
  find(name, &function);
  return function;
}
#define API(result, name) ((result(*)(void*, ...))look_up("RedisModule_" #name))

static struct {
  long client;
  void *name, *value;
} kept[4096];
static int kept_count;

// Returns where the connection's value called `name` is stored. NEW.KEEP uses the name NULL.
static void** place(void* context, void* name) {
  const long client = API(long, GetClientId)(context);
  for (int i = 0; i < kept_count; ++i) {
    if (kept[i].client != client || !name != !kept[i].name) continue;
    if (!name || API(int, StringCompare)(name, kept[i].name) == 0) return &kept[i].value;
  }
  kept[kept_count].client = client;
  kept[kept_count].name = name ? API(void*, CreateStringFromString)(NULL, name) : NULL;
  return &kept[kept_count++].value;
}

static int store(void* context, void* name, void* value) {
  *place(context, name) = API(void*, CreateStringFromString)(NULL, value);
  return API(int, ReplyWithSimpleString)(context, "OK");
}

static int prepare(void* context, void** words) { return store(context, words[2], words[3]); }
static int keep(void* context, void** words) { return store(context, NULL, words[1]); }

static int recall(void* context) {
  void* value = *place(context, NULL);
  return value ? API(int, ReplyWithString)(context, value) : API(int, ReplyWithNull)(context);
}

static int discard(void* context, void** words) {
  void** field = place(context, words[2]);
  API(int, ReplyWithLongLong)(context, (long long)(*field != NULL));
  *field = NULL;
  return 0;
}

static int set(void* context, void** words) {
  void* field = *place(context, words[3]);
  if (!field) return API(int, ReplyWithError)(context, "ERR no such fieldset");
  API(void*, Call)(context, "HSET", "!sss", words[2], field, words[4]);
  return API(int, ReplyWithSimpleString)(context, "OK");
}

static int nothing(void* context) { return API(int, ReplyWithArray)(context, 0L); }

static int block(void* context, void** words, int count) {
  long long ms = 0;
  API(int, StringToLongLong)(words[count == 3 ? 2 : 4], &ms);
  if (ms == 0) return nothing(context);
  API(void*, BlockClient)(context, nothing, nothing, NULL, ms);
  return 0;
}

static int card(void* context, void** words, int count) {
  if (API(int, IsKeysPositionRequest)(context)) {
    API(void, KeyAtPos)(context, count - 1);
    return 0;
  }
  void* reply = API(void*, Call)(context, "SCARD", "s", words[count - 1]);
  return API(int, ReplyWithCallReply)(context, reply);
}

int RedisModule_OnLoad(void** context) {
  find = context[0];
  API(void, SetModuleAttribs)(context, "newer", 1, 1);
  API(int, CreateCommand)(context, "himport", NULL, "", 0, 0, 0);
  void* himport = API(void*, GetCommand)(context, "himport");
  return API(int, CreateSubcommand)(himport, "prepare", prepare, "deny-oom", 0, 0, 0) ||
         API(int, CreateSubcommand)(himport, "discard", discard, "", 0, 0, 0) ||
         API(int, CreateSubcommand)(himport, "set", set, "write deny-oom", 2, 2, 1) ||
         API(int, CreateCommand)(context, "ts.read", block, "readonly", 1, 1, 1) ||
         API(int, CreateCommand)(context, "new.wait", block, "readonly fast", 1, 1, 1) ||
         API(int, CreateCommand)(context, "new.keep", keep, "fast", 0, 0, 0) ||
         API(int, CreateCommand)(context, "new.recall", recall, "fast", 0, 0, 0) ||
         API(int, CreateCommand)(context, "json.get", card, "readonly", 1, 1, 1) ||
         API(int, CreateCommand)(context, "sunioncard", card, "readonly getkeys-api", 0, 0, 0) ||
         API(int, CreateCommand)(context, "new.card", card, "readonly getkeys-api", 0, 0, 0) ||
         API(int, CreateCommand)(context, "ft.search", card, "readonly getkeys-api", 0, 0, 0);
}
