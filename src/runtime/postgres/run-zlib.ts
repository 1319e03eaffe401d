/**
 * Calls a synchronous function of `node:zlib` without leaving its output buffer to a full garbage
 * collection.
 */

interface ResultWithInfo {
  readonly buffer: Buffer;
  readonly engine: object;
}

/**
 * Each call makes a stream with a native handle, which only a full collection frees. The stream
 * refers to its first output chunk, and a small chunk retains a whole slab of Node's buffer pool.
 * V8 lets 64 MB of them accumulate, and malloc then keeps that memory. Node has no API to release
 * the chunk; if it renames the field, only the saving is lost.
 */
export function runZlib<Options extends object>(
  convert: (input: Uint8Array, options?: Options) => Buffer,
  input: Uint8Array,
  options: NoInfer<Options>,
): Buffer {
  const { buffer, engine } = convert(input, {
    ...options,
    info: true,
  }) as unknown as ResultWithInfo;
  Reflect.set(engine, '_outBuffer', null);
  return buffer;
}
