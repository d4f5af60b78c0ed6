// A Redis module that makes each KEYS take seven seconds, as a huge keyspace would, at little cost.
// Redis wakes every millisecond meanwhile, so its CPU time advances and it does not look frozen.
#include <stddef.h>
#include <strings.h>
#include <unistd.h>

enum { kKeysMs = 7000 };

static int (*find)(const char* name, void* function);

static void* look_up(const char* name) {
  void* function = NULL;
  find(name, &function);
  return function;
}
#define API(result, name) ((result(*)(void*, ...))look_up("RedisModule_" #name))

static void before_command(void* command) {
  void* name = API(void*, CommandFilterArgGet)(command, 0);
  if (strcasecmp(API(const char*, StringPtrLen)(name, NULL), "keys") != 0) return;
  long long (*now_ms)(void) = look_up("RedisModule_Milliseconds");
  const long long end_ms = now_ms() + kKeysMs;
  while (now_ms() < end_ms) usleep(1000);
}

int RedisModule_OnLoad(void** context) {
  find = context[0];
  API(void, SetModuleAttribs)(context, "slowkeys", 1, 1);
  return API(void*, RegisterCommandFilter)(context, before_command, 0) == NULL;
}
