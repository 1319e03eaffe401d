// Members that record their calls, and a client of the line protocol.
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished } from 'vitest';
import { joinMesh } from '../../../../src/features/fleet/index.ts';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { main, processSurface } from '../../../../src/surfaces/cli/index.ts';

export const Switch = defineContract(
  'edge.intent.switch.v1',
  Type.Object({ version: Type.Integer() }),
);
export const Vote = defineContract('vote', Type.Object({}), { result: Type.String() });
export const idle = agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {});

/** Long enough that a stall of the machine makes no member miss the target time. */
export const SAFE = { marginMs: 2000 };
export const PATIENT = { timeout: 60_000, interval: 10 };

export function recorder(prepare = ({ version }, _ctx): unknown => `routes-${version}`) {
  const calls: string[] = [];
  const handlers = {
    prepare,
    commit: (_payload, prepared, { member }) => void calls.push(`commit ${member} ${prepared}`),
    abort: (_payload, prepared, { member }) => void calls.push(`abort ${member} ${prepared}`),
  };
  return { calls, handlers };
}

export function outcomes({ members }) {
  return Object.fromEntries(members.map(({ name, outcome }) => [name, outcome]));
}

export async function joined({ home, name }, options) {
  const members = await joinMesh({ home, fleet: name, onError() {}, ...options });
  onTestFinished(() => members.leave());
  return members;
}

/** Each one adds listeners to the process's streams. */
let surface;

export const command = (home: string, ...args: string[]) => runCommand(false, home, args);
export const terminalCommand = (home: string, ...args: string[]) => runCommand(true, home, args);

export async function runCommand(
  isTTY: boolean,
  home: string,
  args: string[],
  overrides = {},
): Promise<{ code: number; out: string }> {
  let out = '';
  const stdout = { write: (text) => (out += text), isTTY, columns: 80, rows: 24, colors: 1 };
  return {
    code: await main([...args, '--home', home], {
      ...(surface ??= processSurface()),
      stdout,
      ...overrides,
    }),
    out,
  };
}

export function lineClient({ home, name }) {
  const socket = connect(readFileSync(join(home, `members-${name}.path`), 'utf8')).on(
    'error',
    () => {},
  );
  onTestFinished(() => void socket.destroy());
  const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
  return {
    socket,
    send: (line) => socket.write(`${typeof line === 'string' ? line : JSON.stringify(line)}\n`),
    async next(type: string) {
      const line = JSON.parse((await lines.next()).value);
      expect(line).toMatchObject({ type });
      return line;
    },
  };
}
