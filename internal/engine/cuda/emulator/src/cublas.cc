// cuBLAS, which cuDNN needs, is there and says its version. Names and numbers are those of cuBLAS 12.
#include "library.h"

ENTRY(int) cublasGetProperty(int property, int *value) {
    *value = property == 0 ? 12 : property == 1 ? 9 : 1;
    return 0;
}
