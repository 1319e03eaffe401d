/** What several processes saw of one register, put together and judged. */
import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { checkLinearizability } from '../../../src/core/structures/index.ts';
import { explainViolation } from '../../core/structures/linearizability-models.ts';
import {
  type RegisterInput,
  registerModel,
  type RegisterOperation,
  type RegisterOutput,
} from './register-model.ts';

const CLIENT = fileURLToPath(new URL('./register-client.ts', import.meta.url));
export const CALLS = 150;

export interface Line {
  readonly call?: number;
  readonly returned?: number;
  readonly at: string;
  readonly input?: RegisterInput;
  readonly output?: RegisterOutput;
}

/** Runs one client to its end, or until `isEnough` of the lines that it wrote and it is killed. */
export function runClient(
  place: string,
  client: string,
  isEnough: (lines: number) => boolean = () => false,
  calls: number = CALLS,
): Promise<readonly Line[]> {
  const argv = [CLIENT, place, client, 'processes', String(calls)];
  const child: ChildProcess = spawn(process.execPath, ['--conditions=skein-source', ...argv], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let [text, lines] = ['', 0];
  child.stdout!.setEncoding('utf8').on('data', (part: string) => {
    text += part;
    lines += part.split('\n').length - 1;
    if (isEnough(lines)) child.kill('SIGKILL');
  });
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', () => {
      const whole = text.slice(0, text.lastIndexOf('\n') + 1); // a kill may cut the last line
      resolve(
        whole
          .split('\n')
          .filter(Boolean)
          .map((line) => JSON.parse(line) as Line),
      );
    });
  });
}

function operations(client: string, lines: readonly Line[], start: bigint): RegisterOperation[] {
  const time = (line: Line): number => Number(BigInt(line.at) - start);
  return lines
    .filter(({ call }) => call !== undefined)
    .map((called) => {
      const end = lines.find(({ returned }) => returned === called.call);
      const returned = end === undefined ? null : { at: time(end), output: end.output ?? null };
      return { client, input: called.input!, calledAt: time(called), returned };
    });
}

export interface CheckedHistory {
  readonly history: readonly RegisterOperation[];
  /** `ok`, or what contradicts every order. */
  readonly verdict: string;
}

/** Clients by name, begun right now. */
export async function checkHistory(
  clients: Readonly<Record<string, Promise<readonly Line[]>>>,
): Promise<CheckedHistory> {
  const start = process.hrtime.bigint();
  const all = await Promise.all(
    Object.entries(clients).map(async ([client, lines]) => operations(client, await lines, start)),
  );
  const history = all.flat();
  const result = checkLinearizability(registerModel, history);
  return {
    history,
    verdict: result.verdict === 'violation' ? explainViolation(result.violation) : result.verdict,
  };
}
