/**
 * Replaces the flow actor and the blob store when a handler runs without a host: in a replay, or
 * with generated inputs. Nothing is stored.
 */
import { sha256Hex, StorageError } from '../../../../core/kernel/index.ts';
import type { Blobs } from '../../../../runtime/embedded/index.ts';
import type { StepEntry } from '../core/index.ts';
import type { StepLink } from '../execution/execution-types.ts';

/**
 * A replacement for a handler's connection to the flow actor. It first plays back `entries`, the
 * stored results of earlier steps. It then answers each new request by itself: a step's result is
 * echoed back, a wait ends at once, `ctx.start` gets a made-up id, a signal or cancellation finds
 * no message, and a call fails.
 */
export function offlineLink(entries: readonly StepEntry[]): StepLink {
  let receive: (entry: StepEntry) => void = () => {};
  return {
    follow(listener) {
      receive = listener;
      for (const entry of entries) listener(structuredClone(entry));
      return null;
    },
    request(request) {
      if (request.do === 'store' || request.do === 'wait') {
        receive({ ...request, is: 'ended' });
      } else if (request.do === 'start') {
        receive({
          ...request,
          is: 'ended',
          value: JSON.stringify(sha256Hex(String(request.at)).slice(0, 32)),
        });
      } else if (request.do === 'return') {
        receive({ is: 'returned', at: request.at });
      } else if (request.do === 'pause') {
        receive({ ...request, is: 'paused' });
        receive({ is: 'due', at: request.at });
      } else if (request.do === 'address' && request.request.is !== 'result') {
        receive({ ...request, is: 'ended', value: false });
      } else if (request.do === 'call' || request.do === 'address') {
        receive({
          ...request,
          is: 'ended',
          error: { kind: 'failed', message: `${request.name} cannot be called without a flow` },
        });
      }
      return Promise.resolve();
    },
    defer: (callback) => void setImmediate(callback),
  };
}

/** A blob store that reads through to `stored`, and keeps new blobs in memory. */
export function offlineBlobs(stored: Pick<Blobs, 'get'> | undefined): Blobs {
  const newBlobs = new Map<string, Buffer>();
  return {
    put(content) {
      const bytes = Buffer.from(content as string);
      const sha256 = sha256Hex(content);
      newBlobs.set(sha256, bytes);
      return Promise.resolve({ sha256, bytes: bytes.length });
    },
    async get(ref) {
      const bytes = newBlobs.get(ref.sha256) ?? (await stored?.get(ref));
      if (bytes === undefined) {
        throw new StorageError(`the blob ${ref.sha256} is not available`, { code: 'blob-missing' });
      }
      return bytes;
    },
  };
}
