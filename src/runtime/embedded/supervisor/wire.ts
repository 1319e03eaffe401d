/**
 * The protocol between a host and its process supervisor, over one socket. It is unversioned,
 * because both ends are always the same build. A frame is `length u32 | kind u8 | body`, and
 * `FRAME` has the kinds:
 * - `json` is a message, whose `verb` field is its type.
 * - `live` and `liveErrors` stream a program's stdout and stderr as they arrive.
 * - `stdout` and `stderr` carry the collected output at the end.
 *
 * The body of an output frame is `id u32 | bytes`, where `id` identifies the execution (one run of
 * a program).
 */
import type { Account, ExecOptions, ExecResult, Sandbox } from '../exec.ts';

export const FRAME = { json: 0, live: 1, stdout: 2, stderr: 3, liveErrors: 4 } as const;

/** A start request includes the environment and stdin, but stays far below this. */
export const FRAME_BYTES_MAX: number = 32 * 1024 * 1024;

/**
 * The most streamed output per execution that the host may leave unacknowledged. It acknowledges
 * with `credit` messages. The size is that of two socket reads, so that neither end has to wait.
 */
export const CREDIT_BYTES: number = 128 * 1024;

/** Output is sent in pieces that the host's event loop handles in well under a millisecond each. */
const PIECE_BYTES = 64 * 1024;

/**
 * Starts a program. `live` and `liveErrors` ask for its stdout and stderr to be streamed. The other
 * options are documented on `ExecOptions` in `exec.ts`.
 */
export interface StartRequest {
  readonly verb: 'start';
  readonly id: number;
  readonly argv: readonly string[];
  readonly cwd: string;
  readonly env: Readonly<Record<string, string>>;
  readonly label: string;
  readonly scopes?: readonly string[];
  readonly timeoutMs: number;
  readonly keepBytes: number;
  readonly outputBytesMax: number;
  readonly live: boolean;
  readonly liveErrors: boolean;
  readonly sandbox?: Sandbox;
  readonly stopSignal?: 'SIGINT';
  readonly refresh?: ExecOptions['refresh'];
  readonly stdin?: string;
  readonly plumbing?: boolean;
  readonly accounts?: readonly Account[];
}

export type ToSupervisor =
  | StartRequest
  | { readonly verb: 'cancel'; readonly id: number }
  | { readonly verb: 'credit'; readonly id: number; readonly bytes: number }
  | { readonly verb: 'status'; readonly request: number }
  | { readonly verb: 'halt'; readonly request: number }
  | { readonly verb: 'suspend'; readonly isSuspended: boolean }
  | { readonly verb: 'close' };

/** An execution's result without its output, which is sent beforehand in separate frames. */
export type ExecutionOutcome = Omit<ExecResult, 'stdout' | 'stderr'>;

export type ToHost =
  | { readonly verb: 'ready'; readonly cleaned: CleanupCounts }
  | { readonly verb: 'started'; readonly id: number }
  | { readonly verb: 'ended'; readonly id: number; readonly ending: ExecutionOutcome }
  | { readonly verb: 'halted'; readonly killed: number; readonly why: string }
  | { readonly verb: 'answer'; readonly request: number; readonly value: unknown };

/** The counts of leftover processes that a supervisor found and killed on starting. */
export interface CleanupCounts {
  readonly groups: number;
  /**
   * Processes that had left their process group, and were found by the execution id that they
   * inherited.
   */
  readonly escaped: number;
}

export interface ProcessStatus {
  readonly pid: number;
  /** The start time, which distinguishes processes when a pid is reused. */
  readonly start: string;
  readonly execution: string;
  readonly label: string;
  readonly command: string;
  readonly runningMs: number;
  /** Resident memory of the process and all its descendants. */
  readonly rssBytes: number;
}

export interface SupervisorStatus {
  readonly pid: number;
  readonly run: string;
  readonly halted: boolean;
  readonly processes: readonly ProcessStatus[];
}

export function jsonFrame(message: ToSupervisor | ToHost): Buffer {
  const body = Buffer.from(JSON.stringify(message));
  const head = Buffer.allocUnsafe(5);
  head.writeUInt32BE(body.length + 1, 0);
  head[4] = FRAME.json;
  return Buffer.concat([head, body]);
}

/** Yields a header and then the bytes, without copying, for each piece. */
export function* bytesFrames(kind: number, id: number, bytes: Buffer): Generator<Buffer> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    const piece = bytes.subarray(at, at + PIECE_BYTES);
    const head = Buffer.allocUnsafe(9);
    head.writeUInt32BE(piece.length + 5, 0);
    head[4] = kind;
    head.writeUInt32BE(id, 5);
    yield head;
    yield piece;
  }
}

export interface FrameSink {
  json(message: unknown): void;
  bytes(kind: number, id: number, bytes: Buffer): void;
}

/** Splits a stream into frames. Throws on an invalid frame length. */
export function frameReader(sink: FrameSink): (chunk: Buffer) => void {
  let parts: Buffer[] = [];
  let bufferedBytes = 0;
  let bytesNeeded = 5;
  return (chunk) => {
    parts.push(chunk);
    bufferedBytes += chunk.length;
    if (bufferedBytes < bytesNeeded) return;
    let all = parts.length === 1 ? chunk : Buffer.concat(parts);
    for (;;) {
      bytesNeeded = all.length < 4 ? 5 : all.readUInt32BE(0) + 4;
      if (bytesNeeded > FRAME_BYTES_MAX || bytesNeeded < 5) {
        throw new Error(`frame of ${bytesNeeded} bytes: the peer is not this version of Skein`);
      }
      if (all.length < bytesNeeded) break;
      const kind = all[4]!;
      if (kind === FRAME.json) sink.json(JSON.parse(all.toString('utf8', 5, bytesNeeded)));
      else sink.bytes(kind, all.readUInt32BE(5), all.subarray(9, bytesNeeded));
      all = all.subarray(bytesNeeded);
    }
    parts = all.length === 0 ? [] : [all];
    bufferedBytes = all.length;
  };
}
