"""Measures the host's CPU time for a training step in JAX, as a peer of BenchmarkHostOfThePaper in internal/engine/xla.

    python bench/peers/jax_host.py STEPS

The step is one jitted program: a ResNet-50 in bf16 on 100 images, batch norm over groups of 25, multi-similarity and Adam.
It has no mixup, no running statistics and no exact sums, and takes all groups in one pass. Prints the milliseconds of a step.
"""

import sys
import time
from collections.abc import Callable
from functools import partial
from unittest import mock

import jax
import jax.numpy as jnp
import numpy as np

ROWS, GROUPS, CLASS_ROWS, SIDE, DIM, WARM_STEPS = 100, 4, 5, 224, 512, 10
Weights = list[jax.Array]


def embed(weight: Callable[..., jax.Array], pixels: jax.Array) -> jax.Array:
    """Computes the model. weight returns its next parameter, given the shape."""

    def layer(x: jax.Array, channels: int, kernel: int, stride: int = 1) -> jax.Array:
        filters = weight(channels, kernel, kernel, x.shape[-1]).astype(x.dtype)
        y = jax.lax.conv_general_dilated(x, filters, (stride, stride), [(kernel // 2, kernel // 2)] * 2, dimension_numbers=("NHWC", "OHWI", "NHWC"))
        normal = jax.nn.standardize(y.astype(jnp.float32).reshape(GROUPS, -1, channels), axis=1)
        return (normal * weight(channels) + weight(channels)).astype(x.dtype).reshape(y.shape)

    x = jax.nn.relu(layer((pixels / 255).astype(jnp.bfloat16), 64, 7, 2))
    x = jax.lax.reduce_window(x, -jnp.inf, jax.lax.max, (1, 3, 3, 1), (1, 2, 2, 1), "SAME")
    for width, blocks, stride in (64, 3, 1), (128, 4, 2), (256, 6, 2), (512, 3, 2):
        for block in range(blocks):
            y = jax.nn.relu(layer(x, width, 1))
            y = jax.nn.relu(layer(y, width, 3, 1 if block else stride))
            x = jax.nn.relu(layer(y, 4 * width, 1) + (x if block else layer(x, 4 * width, 1, stride)))
    x = x.astype(jnp.float32)
    x = (x.mean((1, 2)) + x.max((1, 2))) @ weight(x.shape[-1], DIM)
    return x / jnp.linalg.norm(x, axis=1, keepdims=True)


def loss(weights: Weights, pixels: jax.Array) -> jax.Array:
    remaining = iter(weights)
    x = embed(lambda *_: next(remaining), pixels)
    labels = jnp.arange(ROWS) // CLASS_ROWS
    same = labels[:, None] == labels
    margins = x @ x.T - 0.77
    positive = jnp.log1p((jnp.exp(-18 * margins) * same).sum(1)) / 18
    negative = jnp.log1p((jnp.exp(75 * margins) * ~same).sum(1)) / 75
    return (positive + negative).mean()


@partial(jax.jit, donate_argnums=0)
def step(state: list[Weights], pixels: jax.Array) -> tuple[list[Weights], jax.Array]:
    weights, means, squares = state
    value, gradients = jax.value_and_grad(loss)(weights, pixels)
    means = jax.tree.map(lambda m, g: 0.9 * m + 0.1 * g, means, gradients)
    squares = jax.tree.map(lambda v, g: 0.999 * v + 0.001 * g * g, squares, gradients)
    weights = jax.tree.map(lambda w, m, v: w - 1e-4 * m / (jnp.sqrt(v) + 1e-8), weights, means, squares)
    return [weights, means, squares], value


def main() -> None:
    steps = int(sys.argv[1])
    pixels = np.ones((ROWS, SIDE, SIDE, 3), np.uint8)
    shapes = []

    def declare(*shape: int) -> jax.Array:
        shapes.append(shape)
        return jnp.zeros(shape)

    jax.eval_shape(partial(embed, declare), pixels)
    with mock.patch("jax._src.hardware_utils.has_visible_nvidia_gpu"):  # the stub driver has no file in /dev
        gpu = jax.devices("cuda")[0]
    state = [[jax.device_put(np.zeros(shape, np.float32), gpu) for shape in shapes] for _ in range(3)]
    for count in WARM_STEPS, steps:
        began = time.process_time()
        for _ in range(count):
            state, value = step(state, jax.device_put(pixels, gpu))
            float(value)
    print(1e3 * (time.process_time() - began) / steps)


if __name__ == "__main__":
    main()
