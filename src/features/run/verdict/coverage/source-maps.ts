/** Decodes the mappings of a source map (ECMA-426). Node's `SourceMap` can look up only generated positions. */

const BASE64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

/** Maps each 1-based line of the source with the index `wanted` to the offsets of the code that was generated from it. */
export function generatedOffsets(mappings: string, lineLengths: readonly number[], wanted: number): Map<number, number[]> {
  const offsets = new Map<number, number[]>();
  let lineStart = 0;
  let source = 0;
  let line = 1;
  for (const [index, segments] of mappings.split(';').entries()) {
    let column = 0;
    for (const segment of segments.split(',')) {
      const [columnStep = 0, sourceStep, lineStep = 0] = decodeVlq(segment);
      column += columnStep;
      if (sourceStep === undefined) continue;
      source += sourceStep;
      line += lineStep;
      // A mapping at the end of a generated line marks where the code ends, which may be outside its block.
      if (source !== wanted || column >= (lineLengths[index] ?? 0)) continue;
      if (!offsets.has(line)) offsets.set(line, []);
      offsets.get(line)!.push(lineStart + column);
    }
    lineStart += (lineLengths[index] ?? 0) + 1;
  }
  return offsets;
}

function decodeVlq(segment: string): number[] {
  const values: number[] = [];
  let value = 0;
  let shift = 0;
  for (const character of segment) {
    const digit = BASE64.indexOf(character);
    value += (digit & 31) << shift;
    shift += 5;
    if (digit >= 32) continue;
    values.push(value % 2 === 1 ? -(value >>> 1) : value >>> 1);
    value = 0;
    shift = 0;
  }
  return values;
}
