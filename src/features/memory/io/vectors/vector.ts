/**
 * Embedding vectors quantized to one signed byte per dimension, a quarter of the size of 32-bit
 * floats. Cosine similarity ignores magnitude, so each vector is scaled to use the whole range.
 */
export type Vector = Int8Array;

export function quantize(values: readonly number[]): Vector {
  const largest = values.reduce((most, value) => Math.max(most, Math.abs(value)), 0);
  return Int8Array.from(values, (value) =>
    largest === 0 ? 0 : Math.round((value / largest) * 127),
  );
}

/**
 * Returns the cosine similarity, from -1 to 1. It is 0 if the dimensions differ or a vector is
 * zero.
 */
export function cosine(a: Vector, b: Vector): number {
  if (a.length !== b.length) return 0;
  let product = 0;
  let squaresOfA = 0;
  let squaresOfB = 0;
  for (let i = 0; i < a.length; i++) {
    product += a[i]! * b[i]!;
    squaresOfA += a[i]! * a[i]!;
    squaresOfB += b[i]! * b[i]!;
  }
  return product === 0 ? 0 : product / Math.sqrt(squaresOfA * squaresOfB);
}

/** Returns the mean direction of the vectors, which must not be zero. */
export function mean(vectors: readonly Vector[]): Vector {
  const lengths = vectors.map((vector) => Math.hypot(...vector));
  return quantize(
    Array.from(vectors[0]!, (_, i) =>
      vectors.reduce((sum, vector, j) => sum + (vector[i] ?? 0) / lengths[j]!, 0),
    ),
  );
}

export function isZero(vector: Vector): boolean {
  return vector.every((value) => value === 0);
}

export function toBytes(vector: Vector): Buffer {
  return Buffer.from(vector.buffer, vector.byteOffset, vector.length);
}

export function fromBytes(bytes: Uint8Array): Vector {
  return new Int8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}
