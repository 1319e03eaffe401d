/**
 * Decodes the mappings of a source map (ECMA-426). Node's `SourceMap` can look up only generated
 * positions.
 */
import { decode } from '@jridgewell/sourcemap-codec';

/**
 * Maps each 1-based line of the source with the index `wanted` to the offsets of the code that was
 * generated from it.
 */
export function generatedOffsets(
  mappings: string,
  lineLengths: readonly number[],
  wanted: number,
): Map<number, number[]> {
  const offsets = new Map<number, number[]>();
  let lineStart = 0;
  for (const [index, segments] of decode(mappings).entries()) {
    const lineLength = lineLengths[index] ?? 0;
    for (const [column, source, sourceLine = 0] of segments) {
      // A mapping at the end of a generated line marks where the code ends, which may be outside
      // its block.
      if (source !== wanted || column >= lineLength) continue;
      const line = sourceLine + 1;
      if (!offsets.has(line)) offsets.set(line, []);
      offsets.get(line)!.push(lineStart + column);
    }
    lineStart += lineLength + 1;
  }
  return offsets;
}
