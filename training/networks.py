"""The networks, which include the scaling of their inputs.

They consist of standard Keras layers with fixed shapes, so that every version of TensorFlow can run their graphs.
"""

from __future__ import annotations

import itertools

import numpy as np
from numpy.typing import NDArray
from sklearn.linear_model import LogisticRegression

from training.config import Schedule
from training.runtime import keras, seed_all

# The inputs of a model by name: `features` [n, d], `sequence` [n, 10, 5], or both.
Tensors = dict[str, NDArray[np.float32]]

# The largest number of outputs per feature of :func:`quantile_ramps`. More do not rank customers better.
RAMPS = 8


def quantile_ramps(values: NDArray[np.floating], ramps: int = RAMPS) -> tuple[NDArray[np.float32], NDArray[np.float32]]:
    """Returns the weights of a layer that encodes features by their quantiles.

    Each output, clipped to [0, 1], rises from 0 to 1 between two neighbouring quantiles of a feature. This spreads
    skewed features evenly, and keeps extreme values in the range of the training data.

    Args:
        values: the training rows, [n, d].
        ramps: largest number of outputs per feature; equal quantiles give fewer.

    Returns:
        kernel [features, outputs] and bias [outputs]: clip(x @ kernel + bias, 0, 1).
    """
    columns, kernel, bias = [], [], []
    for f in range(values.shape[1]):
        edges = np.unique(np.quantile(values[:, f], np.linspace(0, 1, ramps + 1)))
        for low, high in itertools.pairwise(edges):
            # Between almost equal quantiles the weight would exceed the range of float32.
            if high - low < 1e-6 * (edges[-1] - edges[0]):
                continue
            columns.append(f)
            kernel.append(1 / (high - low))
            bias.append(-low / (high - low))
    matrix = np.zeros((values.shape[1], len(columns)), dtype=np.float32)
    matrix[columns, np.arange(len(columns))] = kernel
    return matrix, np.array(bias, dtype=np.float32)


def forecast(tensors: Tensors, units: int = 64, days: int = 32, dropout: float = 0.3) -> keras.Model:
    """Makes a network from a model's inputs to a number [n, 1], its logit, with one hidden layer.

    Features go to the hidden layer as ramps, the last ten shopping days through an LSTM. Its steps are unrolled, since
    a loop is slower than ten steps, above all for small batches.

    Args:
        tensors: the training rows by input, from which the scaling is computed.
        units: size of the hidden layer.
        days: size of the LSTM.
        dropout: share of the hidden units that each training step ignores.
    """
    entries, parts = {}, []
    for name, rows in tensors.items():
        entries[name] = keras.Input(rows.shape[1:], name=name, dtype="float32")
        x = _ramps(entries[name], rows)
        parts.append(x if rows.ndim == 2 else keras.layers.LSTM(days, unroll=True, name="days")(x))
    x = keras.layers.Concatenate(name="inputs")(parts) if len(parts) > 1 else parts[0]
    x = keras.layers.Dense(units, activation="relu", name="hidden")(x)
    x = keras.layers.Dropout(dropout, name="dropout")(x)
    return keras.Model(
        entries if len(entries) > 1 else next(iter(entries.values())), keras.layers.Dense(1, name="logit")(x)
    )


def _ramps(entry: object, rows: NDArray[np.float32]) -> object:
    """Encodes the last dimension of an input by the quantiles of the training rows."""
    kernel, bias = quantile_ramps(rows.reshape(-1, rows.shape[-1]))
    layer = keras.layers.Dense(kernel.shape[1], trainable=False, name=f"{entry.name}_ramps")
    ramps = keras.layers.ReLU(max_value=1.0, name=f"{entry.name}_clip")(layer(entry))
    layer.set_weights([kernel, bias])
    return ramps


def extrapolate(
    logits: keras.Model, column: int, away: NDArray[np.float32], outcomes: NDArray[np.floating]
) -> keras.Model:
    """Makes a network that also distinguishes customers who left longer ago than almost all of the training rows.

    Ramps end with the training rows: a customer who left ten years ago would score like one who left in the first week
    of a short history. In shops of several kinds, the odds that a customer comes back are about inversely proportional
    to the time away, so from the 99th percentile on, this adds or subtracts its logarithm.

    Args:
        logits: a fitted network.
        column: index of the logarithm of the time away in the input `features`.
        away: the same in the training rows, [n].
        outcomes: 0 or 1, [n]. They decide whether the odds rise or fall.
    """
    entry = logits.get_layer("features").output
    kernel = np.zeros((entry.shape[1], 1), dtype=np.float32)
    kernel[column] = 1
    beyond = keras.layers.Dense(1, activation="relu", trainable=False, name="beyond")
    direction = float(np.sign(np.mean((away - away.mean()) * (outcomes - outcomes.mean()))))
    x = keras.layers.Rescaling(direction, name="direction")(beyond(entry))
    beyond.set_weights([kernel, -np.quantile(away, [0.99])])
    return keras.Model(logits.input, keras.layers.Add(name="extrapolated")([logits.output, x]))


def start_at(network: keras.Model, value: float) -> None:
    """Makes an unfitted network answer about a value. A small shop has too few steps of fitting to get there from 0."""
    network.get_layer("logit").bias.assign([value])


def fit(
    network: keras.Model,
    schedule: Schedule,
    train: tuple[Tensors, NDArray[np.floating]],
    validate: tuple[Tensors, NDArray[np.floating]],
    seed: int,
    loss: str | keras.losses.Loss | None = None,
) -> int:
    """Fits a network to labels [n], and returns the number of epochs. The default loss is the log-loss of logits."""
    seed_all(seed)
    steps = -(-len(train[1]) // schedule.batch) * schedule.epochs
    network.compile(
        optimizer=keras.optimizers.AdamW(
            keras.optimizers.schedules.CosineDecay(schedule.rate, steps), weight_decay=schedule.decay
        ),
        loss=loss or keras.losses.BinaryCrossentropy(from_logits=True),
    )
    history = network.fit(
        _inputs(train[0]),
        train[1].astype(np.float32)[:, None],
        validation_data=(_inputs(validate[0]), validate[1].astype(np.float32)[:, None]),
        batch_size=schedule.batch,
        epochs=schedule.epochs,
        verbose=0,
        callbacks=[
            keras.callbacks.EarlyStopping(
                monitor="val_loss", patience=schedule.patience, restore_best_weights=True, mode="min"
            )
        ],
    )
    return len(history.epoch)


def calibrate(network: keras.Model, tensors: Tensors, outcomes: NDArray[np.floating]) -> float:
    """Calibrates a network by temperature scaling, with rows that it was not fitted to.

    It multiplies the weights of the last layer by a slope, so that the graph does not grow. It learns no intercept: one
    would fit the chance of the few held-out customers.

    Returns:
        The slope; 1 for a network that was calibrated already.
    """
    logits = answer(network, tensors).astype(np.float64)
    slope = float(LogisticRegression(C=np.inf, fit_intercept=False, max_iter=1000).fit(logits, outcomes).coef_[0, 0])
    last = network.get_layer("logit")
    last.set_weights([weights * slope for weights in last.get_weights()])
    return slope


def answer(network: keras.Model, tensors: Tensors, batch: int = 8192) -> NDArray[np.float32]:
    """Returns the output [n, 1] of a network for its inputs. `predict` would compile each network first."""
    rows = len(next(iter(tensors.values())))
    parts = ({name: values[i : i + batch] for name, values in tensors.items()} for i in range(0, rows, batch))
    return np.concatenate([keras.ops.convert_to_numpy(network(_inputs(part), training=False)) for part in parts])


def _inputs(tensors: Tensors) -> object:
    """Returns the inputs in Keras's form: the array itself if there is only one."""
    return tensors if len(tensors) > 1 else next(iter(tensors.values()))


def probabilities(logits: keras.Model) -> keras.Model:
    """Makes a network that returns probabilities [n, 1] instead of logits."""
    return keras.Model(logits.input, keras.layers.Activation("sigmoid", name="probability")(logits.output))


def amounts(logarithms: keras.Model) -> keras.Model:
    """Makes a network that returns amounts [n, 1], at least 0, instead of the logarithms of 1 + amount."""
    x = keras.layers.ReLU(name="positive")(logarithms.output)
    return keras.Model(logarithms.input, keras.layers.Rescaling(1.0, offset=-1.0, name="amount")(keras.ops.exp(x)))


@keras.saving.register_keras_serializable("footfall")
class NearestCentroid(keras.layers.Layer):
    """Returns the index of the nearest centroid of each row [n, d], as float32 [n, 1].

    Args:
        centroids: [k, d].
    """

    def __init__(self, centroids: NDArray[np.floating], **kwargs: object) -> None:
        super().__init__(**kwargs)
        self.centroids = np.asarray(centroids, dtype=np.float32)

    def call(self, rows: object) -> object:
        """Maps rows [n, d] to indices [n, 1]."""
        apart = keras.ops.expand_dims(rows, 1) - self.centroids
        nearest = keras.ops.argmin(keras.ops.sum(apart * apart, axis=-1), axis=-1)
        return keras.ops.expand_dims(keras.ops.cast(nearest, "float32"), -1)


def segmentation(features: NDArray[np.float32], centroids: NDArray[np.floating]) -> keras.Model:
    """Makes a network from features [n, d] to the index of the nearest centroid, [n, 1].

    Args:
        features: the training rows, [n, d], from which the scaling is computed.
        centroids: centroids of standardised features, [k, d].
    """
    entry = keras.Input((features.shape[1],), name="features", dtype="float32")
    x = _standardise(features)(entry)
    return keras.Model(entry, NearestCentroid(centroids, name="segment")(x))


def _standardise(rows: NDArray[np.float32]) -> keras.layers.Layer:
    """Makes a layer that subtracts the mean of these rows and divides by their standard deviation."""
    rows = rows.astype(np.float64)
    return keras.layers.Normalization(
        mean=rows.mean(axis=0).tolist(), variance=rows.var(axis=0).tolist(), name="standardise"
    )
