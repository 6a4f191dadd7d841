"""Records the values and gradients of pytorch-metric-learning's losses, and its metrics, in float64.

    pip install pytorch-metric-learning==2.8.1
    python metrix/testdata/record_pml.py > metrix/testdata/pml.json

The tests of the packages metrix and retrieval compare with the file.
"""

import json
from typing import Any

import pytorch_metric_learning
import torch
from pytorch_metric_learning import distances, losses, miners, reducers
from pytorch_metric_learning.utils.accuracy_calculator import AccuracyCalculator
from pytorch_metric_learning.utils.inference import CustomKNN

LABELS = torch.tensor([0, 0, 1, 1, 2, 2, 2, 3])
COLUMNS = torch.arange(4, dtype=torch.float64)
METRICS = ("precision_at_1", "mean_average_precision_at_r", "r_precision", "mean_reciprocal_rank")


def case(name: str, loss: torch.nn.Module, epsilon: float | None = None) -> dict[str, Any]:
    """Evaluates a loss on the inputs of golden_test.go, with the multi-similarity miner if there is an epsilon."""
    rows = torch.arange(len(LABELS), dtype=torch.float64)[:, None]
    embeddings = torch.sin(0.7 * rows + 1.3 * COLUMNS + 0.1 * rows * COLUMNS).requires_grad_()
    proxies = getattr(loss, "proxies", None)
    if proxies is not None:
        proxies.data = torch.cos(0.5 * rows[: len(proxies)] + 0.9 * COLUMNS)
    pairs = None if epsilon is None else miners.MultiSimilarityMiner(epsilon)(embeddings, LABELS)
    value = loss(embeddings, LABELS, pairs)
    value.backward()
    assert embeddings.grad is not None
    recorded = {"name": name, "value": value.item(), "grad": embeddings.grad.tolist()}
    if proxies is not None:
        recorded["proxy_grad"] = proxies.grad.tolist()
    return recorded


def cases() -> list[dict[str, Any]]:
    cosine = distances.CosineSimilarity()
    return [
        case("contrastive_default", losses.ContrastiveLoss()),
        case("contrastive_metrix", losses.ContrastiveLoss(neg_margin=0.5)),
        case("contrastive_cosine", losses.ContrastiveLoss(pos_margin=1, neg_margin=0, distance=cosine)),
        case("contrastive_mean", losses.ContrastiveLoss(reducer=reducers.MeanReducer())),
        case("triplet_default", losses.TripletMarginLoss()),
        case("triplet_0.2", losses.TripletMarginLoss(0.2)),
        case("triplet_swap_0.2", losses.TripletMarginLoss(0.2, swap=True)),
        case("triplet_smooth", losses.TripletMarginLoss(smooth_loss=True)),
        case("triplet_cosine", losses.TripletMarginLoss(distance=cosine)),
        case("ms_default", losses.MultiSimilarityLoss()),
        case("ms_metrix", losses.MultiSimilarityLoss(17.97, 75.66, 0.77)),
        case("ms_default_miner_0.1", losses.MultiSimilarityLoss(), 0.1),
        case("ms_default_miner_0.39", losses.MultiSimilarityLoss(), 0.39),
        case("proxyanchor_4", losses.ProxyAnchorLoss(4, 4)),
        case("proxyanchor_5_one_absent", losses.ProxyAnchorLoss(5, 4)),
        case("ntxent_0.07", losses.NTXentLoss()),
        case("supcon_0.1", losses.SupConLoss()),
    ]


def metrics() -> list[dict[str, Any]]:
    """Scores points on a line, among themselves and as queries of a gallery."""
    calculator = AccuracyCalculator(METRICS, knn_func=CustomKNN(distances.LpDistance(normalize_embeddings=False)))
    own = {"x": [[0.0], [1.0], [2.2], [3.1], [4.6], [5.0], [9.0]], "labels": [0, 0, 1, 0, 1, 1, 2]}
    apart = {
        "query": [[0.0], [5.0], [7.0]],
        "query_labels": [0, 1, 9],
        "gallery": [[0.4], [0.1], [4.0], [5.5], [6.0]],
        "gallery_labels": [0, 1, 1, 0, 1],
    }
    return [
        {"name": name, **inputs, "result": calculator.get_accuracy(*map(torch.tensor, inputs.values()))}
        for name, inputs in (("self", own), ("query_gallery", apart))
    ]


def lines(records: list[dict[str, Any]]) -> str:
    return "[\n" + ",\n".join(map(json.dumps, records)) + "\n]"


if __name__ == "__main__":
    version = json.dumps(pytorch_metric_learning.__version__)
    print(f'{{"pytorch_metric_learning": {version}, "cases": {lines(cases())}, "metrics": {lines(metrics())}}}')
