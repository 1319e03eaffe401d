/** Hosts as processes of their own, seen from the test that starts, asks and kills them. */
import { type ChildProcess, fork } from 'node:child_process';
import { on, once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { hostAddress } from '../../../src/entry/index.ts';
import type { Order, Report } from './host-process.ts';
import { REALM } from './terms.ts';

export const POLL_MS = 25;
const PROCESS = fileURLToPath(new URL('./host-process.ts', import.meta.url));
const running: ChildProcess[] = [];

/** `nats`: the address of a server, for hosts of several homes. */
export async function startHost(
  name: string,
  home: string,
  ...nats: readonly string[]
): Promise<ChildProcess> {
  const child = fork(PROCESS, [name, home, ...nats], {
    execArgv: ['--conditions=skein-source'],
    stdio: 'inherit',
  });
  running.push(child);
  await nextMessage(child);
  return child;
}

/** Rejects if the process ends first. */
async function nextMessage(child: ChildProcess): Promise<Record<string, unknown>> {
  for await (const [message] of on(child, 'message', { close: ['disconnect'] })) return message;
  throw new Error(`the host has ended: ${child.spawnargs.join(' ')}`);
}

export async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill('SIGKILL');
  await once(child, 'exit');
}

export async function killAll(): Promise<void> {
  for (const child of running.splice(0)) await kill(child);
}

export async function sendCommand(child: ChildProcess, order: Order): Promise<unknown> {
  child.send(order);
  const what = { give: 'given', rotate: 'rotated', report: 'report' }[order.do];
  for (;;) {
    const message = await nextMessage(child);
    if (what in message) return message[what];
  }
}

export const report = async (child: ChildProcess): Promise<Report> =>
  (await sendCommand(child, { do: 'report' })) as Report;

/** Each of so many notes, handled once. */
export const numbers = (count: number): Record<string, number> =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [String(n), 1]));

export const to = (name: string): string => hostAddress(REALM, name);
