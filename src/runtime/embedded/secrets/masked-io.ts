/**
 * Masks secrets in everything that leaves an activity: the output of its programs, its blobs, its
 * result and its error.
 */
import type { ActivityFunction } from '../activity.ts';
import type { Blobs } from '../blobs.ts';
import type { Exec, ExecResult } from '../exec.ts';
import type { Masker } from './masker.ts';

/**
 * Fields of activity results that are not masked, because later activities use their values as
 * identifiers. They contain hashes or names that the user chose. For example, `unstable` lists the
 * checks that are flaky, and `unusable` those that cannot judge a change.
 */
const IDENTIFIERS: ReadonlySet<string> = new Set([
  'check',
  'unstable',
  'unusable',
  'commit',
  'commits',
  'tree',
  'found',
  'sha256',
]);

/**
 * Wraps an activity so that its programs' output, its blobs and its errors are masked. Use
 * `maskedValue` for its result.
 */
export function masked<P, R>(
  activity: ActivityFunction<P, R>,
  masker: Masker,
): ActivityFunction<P, R> {
  return async (payload, io) => {
    try {
      return await activity(payload, {
        ...io,
        exec: maskedExec(io.exec, masker),
        blobs: maskedBlobs(io.blobs, masker),
      });
    } catch (error) {
      if (!(error instanceof Error)) throw new Error(masker.text(String(error)), { cause: error });
      // Modify the error in place, because its class tells the caller whether to retry.
      Object.defineProperties(error, {
        message: { value: masker.text(error.message), writable: true, configurable: true },
        stack: { value: masker.text(error.stack ?? ''), writable: true, configurable: true },
      });
      throw error;
    }
  };
}

/**
 * Returns a copy of JSON data with its string values masked. Object keys are not masked, because
 * check results are compared by test name. `key` is the name of the field that contains `value`.
 */
export function maskedValue<T>(value: T, masker: Masker, key = ''): T {
  if (typeof value === 'string') return IDENTIFIERS.has(key) ? value : (masker.text(value) as T);
  if (Array.isArray(value)) return value.map((one: unknown) => maskedValue(one, masker, key)) as T;
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, maskedValue(one, masker, name)]),
  ) as T;
}

/**
 * Masks the output of programs. Skein's own git commands (`plumbing`) are exempt, because their
 * output is data, such as a file's content.
 */
export function maskedExec(exec: Exec, masker: Masker): Exec {
  return async (argv, options) => {
    if (options.plumbing === true) return exec(argv, options);
    const stdout = options.onStdout && masker.stream(options.onStdout);
    const stderr = options.onStderr && masker.stream(options.onStderr);
    const result = await exec(argv, {
      ...options,
      ...(stdout && { onStdout: (chunk: Buffer) => stdout.push(chunk) }),
      ...(stderr && { onStderr: (chunk: Buffer) => stderr.push(chunk) }),
    }).finally(() => {
      stdout?.end();
      stderr?.end();
    });
    const maskCollected = (bytes: Buffer): Buffer =>
      maskedOutput(bytes, result, options.keepBytes, masker);
    return {
      ...result,
      stdout: maskCollected(result.stdout),
      stderr: maskCollected(result.stderr),
      error: masker.text(result.error),
    };
  };
}

/**
 * Masks collected output, including parts of secrets where the output was cut. Output longer than
 * `keepBytes` has lost its middle, so the two halves are masked separately. The output of a killed
 * program may also be cut at its end.
 */
function maskedOutput(
  bytes: Buffer,
  { truncated, ended }: ExecResult,
  keepBytes: number,
  masker: Masker,
): Buffer {
  const atEnd = ended !== 'exit';
  if (!truncated || bytes.length < keepBytes) return masker.part(bytes, { atStart: false, atEnd });
  const half = Math.ceil(keepBytes / 2);
  const head = masker.part(bytes.subarray(0, half), { atStart: false, atEnd: true });
  return Buffer.concat([head, masker.part(bytes.subarray(half), { atStart: true, atEnd })]);
}

/**
 * Masks blobs as they are stored. Masking a program's output is not enough: a blob can be a file
 * that the program wrote, such as a JUnit report, or output in which colour codes had split a
 * secret.
 */
function maskedBlobs(blobs: Blobs, masker: Masker): Blobs {
  return {
    get: (ref) => blobs.get(ref),
    put: (content) => {
      if (typeof content !== 'string') {
        return blobs.put(
          masker.bytes(Buffer.from(content.buffer, content.byteOffset, content.length)),
        );
      }
      const text = masker.text(content);
      return blobs.put(text === content ? content : (maskedVerdicts(content, masker) ?? text));
    },
  };
}

/** Masks a JSON list of check results, keeping its identifiers. Returns null for any other text. */
function maskedVerdicts(text: string, masker: Masker): string | null {
  try {
    return text.startsWith('[{"') && text.includes('"check":')
      ? JSON.stringify(maskedValue(JSON.parse(text), masker))
      : null;
  } catch {
    return null;
  }
}
