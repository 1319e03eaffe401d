"""Exports cross-encoder/ms-marco-MiniLM-L6-v2 to ONNX in the given folder. It builds the graph itself, so it needs no PyTorch."""

import json
import shutil
import sys
from pathlib import Path

import numpy as np
import onnx
from huggingface_hub import hf_hub_download
from onnx import TensorProto, helper, numpy_helper
from safetensors.numpy import load_file

MODEL = "cross-encoder/ms-marco-MiniLM-L6-v2"
folder = Path(sys.argv[1])
(folder / "onnx").mkdir(parents=True, exist_ok=True)
for file in ["config.json", "tokenizer.json", "tokenizer_config.json"]:
    shutil.copyfile(hf_hub_download(MODEL, file), folder / file)
config = json.loads((folder / "config.json").read_text())
weights = load_file(hf_hub_download(MODEL, "model.safetensors"))
heads, width = config["num_attention_heads"], config["hidden_size"]
nodes, constants = [], []


def op(kind, *inputs, **attributes):
    names = []
    for value in inputs:
        if not isinstance(value, str):
            constants.append(numpy_helper.from_array(np.asarray(value), f"c{len(constants)}"))
        names.append(value if isinstance(value, str) else constants[-1].name)
    nodes.append(helper.make_node(kind, names, [f"n{len(nodes)}"], **attributes))
    return nodes[-1].output[0]


def dense(x, name):
    return op("Add", op("MatMul", x, weights[f"{name}.weight"].T.copy()), weights[f"{name}.bias"])


def norm(x, name):
    scale, bias = weights[f"{name}.LayerNorm.weight"], weights[f"{name}.LayerNorm.bias"]
    return op("LayerNormalization", x, scale, bias, epsilon=config["layer_norm_eps"])


def by_head(x, name, order):
    return op("Transpose", op("Reshape", dense(x, name), [0, 0, heads, width // heads]), perm=order)


def layer(x, mask, name):
    query = by_head(x, f"{name}.attention.self.query", [0, 2, 1, 3])
    key = by_head(x, f"{name}.attention.self.key", [0, 2, 3, 1])
    value = by_head(x, f"{name}.attention.self.value", [0, 2, 1, 3])
    scores = op("Add", op("Mul", op("MatMul", query, key), np.float32((width // heads) ** -0.5)), mask)
    mixed = op("Transpose", op("MatMul", op("Softmax", scores), value), perm=[0, 2, 1, 3])
    attended = dense(op("Reshape", mixed, [0, 0, width]), f"{name}.attention.output.dense")
    x = norm(op("Add", x, attended), f"{name}.attention.output")
    inner = op("Gelu", dense(x, f"{name}.intermediate.dense"))
    return norm(op("Add", x, dense(inner, f"{name}.output.dense")), f"{name}.output")


def embedded(kind, ids):
    return op("Gather", weights[f"bert.embeddings.{kind}_embeddings.weight"], ids)


positions = op("Range", 0, op("Gather", op("Shape", "input_ids"), 1), 1)
tokens = op("Add", embedded("word", "input_ids"), embedded("token_type", "token_type_ids"))
hidden = norm(op("Add", tokens, embedded("position", positions)), "bert.embeddings")
padding = op("Sub", np.float32(1), op("Cast", "attention_mask", to=TensorProto.FLOAT))
penalty = op("Unsqueeze", op("Mul", padding, np.float32(-1e9)), [1, 2])
for index in range(config["num_hidden_layers"]):
    hidden = layer(hidden, penalty, f"bert.encoder.layer.{index}")
pooled = op("Tanh", dense(op("Gather", hidden, 0, axis=1), "bert.pooler.dense"))
nodes.append(helper.make_node("Identity", [dense(pooled, "classifier")], ["logits"]))
graph = helper.make_graph(
    nodes,
    "reranker",
    [
        helper.make_tensor_value_info(name, TensorProto.INT64, ["batch", "tokens"])
        for name in ["input_ids", "attention_mask", "token_type_ids"]
    ],
    [helper.make_tensor_value_info("logits", TensorProto.FLOAT, ["batch", 1])],
    constants,
)
onnx.save(helper.make_model(graph, opset_imports=[helper.make_opsetid("", 20)], ir_version=9), folder / "onnx" / "model.onnx")
