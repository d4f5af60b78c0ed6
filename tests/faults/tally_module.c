// A module with a type of its own, which tally.py compiles. It needs no header of the server's.
//
//   TALLY.BUMP key word...          adds one to the key
//   TALLY.EACH n key... word...     adds one to each of n keys, which only the module can find
//   TALLY.EACH -1                   fails, and is replicated all the same
//   TALLY.GET key
#include <stddef.h>

static int (*find)(const char* name, void* function);
static void* tally;

static void* look_up(const char* name) {
  void* function = NULL;
  find(name, &function);
  return function;
}
#define API(result, name) ((result(*)(void*, ...))look_up("RedisModule_" #name))

// A key's counter is stored in the value pointer itself, so there is no memory to allocate or free.
static void* load(void* file) { return API(void*, LoadUnsigned)(file); }
static void save(void* file, void* value) { API(void, SaveUnsigned)(file, value); }
static void forget(void* value) {}

static long add(void* context, void* name, long amount) {
  void* key = API(void*, OpenKey)(context, name, amount ? 3 : 1);
  const long sum = API(long, ModuleTypeGetValue)(key) + amount;
  if (amount) API(int, ModuleTypeSetValue)(key, tally, sum);
  API(void, CloseKey)(key);
  return sum;
}

static int get(void* context, void** words) {
  return API(int, ReplyWithLongLong)(context, add(context, words[1], 0));
}

static int bump(void* context, void** words) {
  API(int, ReplicateVerbatim)(context);
  return API(int, ReplyWithLongLong)(context, add(context, words[1], 1));
}

static int each(void* context, void** words, int count) {
  const int asks_for_keys = API(int, IsKeysPositionRequest)(context);
  long long keys = 0;
  API(int, StringToLongLong)(words[1], &keys);
  for (int i = 2; i < count && i < 2 + keys; ++i) {
    if (asks_for_keys) API(void, KeyAtPos)(context, i);
    if (!asks_for_keys) add(context, words[i], 1);
  }
  if (asks_for_keys) return 0;
  API(int, ReplicateVerbatim)(context);
  if (keys < 0) return API(int, ReplyWithError)(context, "ERR no such number of keys");
  return API(int, ReplyWithLongLong)(context, keys);
}

int RedisModule_OnLoad(void** context) {
  void* methods[] = {(void*)1 /* their version */, load, save, NULL, NULL, NULL, forget};
  find = context[0];
  API(void, SetModuleAttribs)(context, "tally", 1, 1);
  tally = API(void*, CreateDataType)(context, "testtally", 0, methods);
  return API(int, CreateCommand)(context, "tally.get", get, "readonly", 1, 1, 1) ||
         API(int, CreateCommand)(context, "tally.bump", bump, "write", 1, 1, 1) ||
         API(int, CreateCommand)(context, "tally.each", each, "write getkeys-api", 0, 0, 0);
}
