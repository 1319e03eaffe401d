/**
 * Avoids journaling a step's result twice. A handler sends the result to its actor as a request
 * with a `value`, and the same commit usually writes that value into a record. In that case the
 * request is journaled with `valueIn`, the index of that write, instead of the value. The value is
 * restored when the journal is read.
 */
import { canonicalJson } from '../../../../core/kernel/canonical.ts';
import { getField } from '../../../../core/kernel/copy.ts';
import type { JournalInput, LocalRequest, RecordWrite } from '../../../../core/ports/index.ts';

interface JournaledRequest extends LocalRequest {
  readonly kind?: unknown;
  readonly value?: unknown;
  readonly valueIn?: number;
}

/** Returns the inputs with each value that also appears in `writes` replaced by a reference. */
export function withValueReferences<T extends JournalInput>(
  inputs: readonly T[],
  writes: readonly RecordWrite[],
): readonly T[] {
  let nextWrite = 0; // records are written in the order of their requests
  const withReference = (request: JournaledRequest): JournaledRequest => {
    // A step's result is text, or an object with text and references. Any other object keeps its
    // order of fields here.
    const isText = typeof request.value === 'string';
    if (!isText && (request.kind !== 'step' || getField(request.value, 'text') === undefined)) {
      return request;
    }
    // Records are canonical JSON with sorted keys. A match at the very end can only be the record's
    // own `value` field. For a long value, comparing a slice is much quicker than `endsWith`.
    const ending = `,"value":${isText ? JSON.stringify(request.value) : canonicalJson(request.value)}}`;
    for (let index = nextWrite; index < writes.length; index++) {
      const { key, value } = writes[index]!;
      if (
        value === null ||
        !key.startsWith(request.key) ||
        value.slice(-ending.length) !== ending
      ) {
        continue;
      }
      nextWrite = index + 1;
      const { value: _value, ...others } = request;
      return { valueIn: index, ...others };
    }
    return request;
  };
  return inputs.map((journaled) => mapRequests(journaled, withReference));
}

/**
 * Reverses `withValueReferences`. A dangling reference is left in place, and a replay reports the
 * difference.
 */
export function withValues<T extends JournalInput>(
  input: T,
  valueOfWrite: (index: number) => string | null | undefined,
): T {
  return mapRequests(input, (request) => {
    const { valueIn, ...others } = request;
    if (valueIn === undefined) return request;
    try {
      return {
        ...others,
        value: (JSON.parse(valueOfWrite(valueIn)!) as { readonly value: unknown }).value,
      };
    } catch {
      return request;
    }
  });
}

function mapRequests<T extends JournalInput>(
  journaled: T,
  map: (request: JournaledRequest) => JournaledRequest,
): T {
  return journaled.input.kind === 'local'
    ? { ...journaled, input: { kind: 'local', requests: journaled.input.requests.map(map) } }
    : journaled;
}
