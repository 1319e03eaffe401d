/** The task of a fleet that a run belongs to. Such a run is never pruned, and `skein explain` names the messages that called it. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeAtomicSync } from '../../runtime/embedded/atomic-file.ts';
import type { Places } from '../../runtime/embedded/places.ts';

export interface RunCaller {
  readonly agent: string;
  readonly task: string;
  /** Identifies the task until it is forgotten. */
  readonly conversation: string;
  /** Identifies this run on every machine. */
  readonly id: string;
  readonly calls?: readonly { readonly message: string; readonly at: number }[];
}

export function readCaller(places: Places, run: string): RunCaller | null {
  try {
    return JSON.parse(readFileSync(pathOf(places, run), 'utf8')) as RunCaller;
  } catch (error) {
    if (error instanceof SyntaxError || ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code!)) return null;
    throw error;
  }
}

export function writeCaller(places: Places, run: string, caller: RunCaller): void {
  writeAtomicSync(pathOf(places, run), JSON.stringify(caller), { flush: true });
}

export function noteCall(places: Places, run: string, message: string): void {
  const { calls = [], ...caller } = readCaller(places, run)!;
  if (calls.every((call) => call.message !== message))
    writeCaller(places, run, { ...caller, calls: [...calls, { message, at: Date.now() }] });
}

function pathOf(places: Places, run: string): string {
  return join(places.runDirectory(run), 'caller.json');
}
