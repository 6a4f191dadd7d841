// A PJRT plugin that hands everything to another one, PLUGIN, and after 200 programs fails to run any.
#include <dlfcn.h>
#include <stdlib.h>
#include <string.h>

typedef void *(*function)(size_t *arguments); // which begin with their size
enum { TABLE = 5, EXECUTE = 55, CALLS = 200 }; // the functions follow five words

static function execute;

static void *fail(size_t *arguments) {
    static int calls;
    if (__atomic_add_fetch(&calls, 1, __ATOMIC_RELAXED) > CALLS) arguments[0] = 1; // which PLUGIN refuses
    return execute(arguments);
}

void *GetPjrtApi(void) {
    void *plugin = dlopen(PLUGIN, RTLD_NOW | RTLD_LOCAL);
    if (plugin == NULL) return NULL;
    size_t *real = ((size_t *(*)(void))dlsym(plugin, "GetPjrtApi"))();
    function *table = malloc(real[0]); // for good
    memcpy(table, real, real[0]);
    execute = table[TABLE + EXECUTE];
    table[TABLE + EXECUTE] = fail;
    return table;
}
