/**
 * A process that reads and swaps in a register as fast as it is answered, and writes each call and
 * each return as a line, with the machine's monotonic time, so that histories of several processes
 * can be put together. Arguments: path or address of a server, client, seed, calls.
 */
import { writeSync } from 'node:fs';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { RegisterError } from '../../../src/core/ports/index.ts';
import { SqliteRegister } from '../../../src/runtime/embedded/register.ts';
import { NatsClient, NatsRegister } from '../../../src/runtime/nats/index.ts';
import { crypto } from '../bus/terms.ts';
import type { RegisterInput, RegisterOutput } from './register-model.ts';

const [path, name, seed, calls] = process.argv.slice(2) as [string, string, string, string];
const AWAY_MS = 10;
const KEYS = ['lead', 'halt/all', 'lease/7'];
const client = path.startsWith('nats:') ? await NatsClient.open(path) : null;
const register =
  client === null
    ? new SqliteRegister({ path, realm: 'r' })
    : await NatsRegister.open({
        client,
        realm: 'r',
        secret: new Uint8Array(32),
        owner: 'test',
        crypto,
      });
const random = seededRandom(seed).stream(name);
const seen = new Map<string, number>();

function say(line: object): void {
  // Before the operation goes on, so that a kill leaves what was called.
  writeSync(1, `${JSON.stringify(line)}\n`);
}

function next(left: number): void {
  if (left === 0) {
    register.close();
    return void client?.close();
  }
  // It would be refused at once, and tell nothing.
  if (client?.isUp === false) return void setTimeout(next, AWAY_MS, left);
  const key = KEYS[random.below(KEYS.length)]!;
  const input: RegisterInput = random.chance(0.3)
    ? { kind: 'read', key }
    : {
        kind: 'swap',
        key,
        expected: seen.get(key) ?? 0,
        value: random.chance(0.1) ? null : `${name}.${left}`,
      };
  say({ call: left, at: String(process.hrtime.bigint()), input });
  const done = (error: Error | null, output: RegisterOutput): void => {
    // Nobody knows whether it took place: it has no return, as after a kill.
    if (error instanceof RegisterError && error.code === 'unavailable' && client !== null) {
      return next(left - 1);
    }
    if (error !== null) throw error;
    say({ returned: left, at: String(process.hrtime.bigint()), output });
    if (output === null) seen.set(key, 0);
    else if (!('ok' in output)) seen.set(key, output.revision);
    else if (!output.ok) seen.set(key, output.current?.revision ?? 0);
    else seen.set(key, input.kind === 'swap' && input.value === null ? 0 : output.revision);
    next(left - 1);
  };
  if (input.kind === 'read') register.read(key, done);
  else register.swap(key, input.expected, input.value, done);
}

next(Number(calls));
