/**
 * Agents of a run on other machines. Each of those has a clone of the repository and runs `skein worker` in it; there an agent gets its
 * private clone, its task and its limits as at home, and what it changed comes back as a commit. It is put into the attempt's own
 * clone here, and from then on nothing is different: here it is taken, judged and landed.
 *
 *   work.workspace (here) ─▶ work.agent ─ a place elsewhere? ─▶ pack of the base ─▶ clone, agent, change ─▶ pack of the change
 *                                       └ no: here            (that machine)                               └▶ into the clone here
 */
import type { work } from '../../../contracts/index.ts';
import { haltId } from '../../../protocol/index.ts';
import {
  ActivityError,
  type ActivityFunction,
  type ActivityIo,
  type CommandStream,
  commandStream,
  type HaltRegister,
  InterruptedError,
  packOf,
  takePack,
} from '../../../runtime/embedded/index.ts';
import { MachineLine } from '../io/index.ts';
import { agentScopes } from '../core/held.ts';
import { machineCommand } from '../prepare.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { FromWorker, ToWorker } from './worker.ts';
import { keepTranscript } from '../transcripts.ts';
import type { WorkTable } from '../activities.ts';
import type { OnUsage } from '../activity-options.ts';

const CONNECT_MS = 60_000; // `npx` and a login over a slow line
const CLOSE_MS = 15_000;
const AGAIN_MS = 10_000;
const HALTS_MS = 100; // how often it is looked whether somebody halted what runs elsewhere

type Ended = FromWorker & { readonly do: 'done' | 'failed' };

interface Trying {
  readonly resolve: (ended: Ended, body: Buffer) => void;
  readonly reject: (error: Error) => void;
  readonly onUsage: (usage: work.AgentUsage) => void;
}

interface Connected {
  readonly line: MachineLine<ToWorker, FromWorker>;
  readonly stream: CommandStream;
  readonly places: number;
  /** Commits that it has. */
  readonly tips: Set<string>;
}

class Machine {
  readonly name: string;
  readonly #version: string;
  readonly #sandbox: work.RunSpec['sandbox'];
  readonly #trying = new Map<number, Trying>();
  #connected: Connected | null = null;
  #next = 1;
  #again: NodeJS.Timeout | undefined;
  #isClosed = false;
  /** Until then nobody is sent there: something is wrong with it. */
  #restsUntil = 0;

  constructor(name: string, version: string, sandbox: work.RunSpec['sandbox']) {
    this.name = name;
    this.#version = version;
    this.#sandbox = sandbox;
  }

  get places(): number {
    return this.#connected?.places ?? 0;
  }

  get free(): number {
    return performance.now() < this.#restsUntil ? 0 : this.places - this.#trying.size;
  }

  /** Rejects with an `ActivityError` that says why it cannot be used. */
  async connect(): Promise<void> {
    const stream = commandStream(machineCommand(this.name));
    const hello = Promise.withResolvers<FromWorker & { do: 'hello' }>();
    const line = new MachineLine<ToWorker, FromWorker>(
      stream.stream,
      (message, body) => {
        if (message.do === 'hello') return hello.resolve(message);
        const trying = this.#trying.get(message.id);
        if (message.do === 'usage') return trying?.onUsage(message.usage);
        this.#trying.delete(message.id);
        trying?.resolve(message, body);
      },
      (why) => {
        hello.reject(new Error(why));
        void stream.close();
        if (this.#connected?.line === line) this.#lost(why);
      },
    );
    const late = setTimeout(() => hello.reject(new Error(`no response within ${CONNECT_MS / 1000} s`)), CONNECT_MS);
    try {
      const { version, places, sandbox, tips } = await hello.promise;
      if (version !== this.#version)
        throw new Error(`it has skein ${version} and this machine has ${this.#version}; install the same version on both`);
      if (this.#sandbox === 'full' && sandbox !== 'full')
        throw new Error(`its sandbox is ${sandbox}, but this run uses a full sandbox`);
      this.#connected = { line, stream, places, tips: new Set(tips) };
      if (this.#isClosed) await this.close(); // meanwhile
    } catch (cause) {
      line.close();
      const said = await stream.close();
      const why = `${(cause as Error).message}${said === '' ? '' : `: ${said}`}`;
      throw new ActivityError(`${this.name} cannot be used: ${why}`, { retryable: true, cause });
    } finally {
      clearTimeout(late);
    }
  }

  /** Who was at work there is tried again, here or there; and so is the connection. */
  #lost(why: string): void {
    this.#connected = null;
    const left = [...this.#trying.values()];
    this.#trying.clear();
    for (const { reject } of left) reject(new InterruptedError(`the connection to ${this.name} was lost: ${why}`));
    this.#reconnect();
  }

  #reconnect(): void {
    if (this.#isClosed) return;
    this.#again = setTimeout(() => void this.connect().catch(() => this.#reconnect()), AGAIN_MS).unref();
  }

  /** An attempt there, up to its change as a pack. */
  async try(
    { workspace, agent, limits }: Omit<ToWorker & { do: 'try' }, 'do' | 'id'>,
    io: ActivityIo,
    halted: () => string,
    onUsage: Trying['onUsage'],
  ): Promise<{ readonly done: FromWorker & { do: 'done' }; readonly body: Buffer }> {
    const { line, tips } = this.#connected!;
    const id = this.#next++;
    const ended = Promise.withResolvers<readonly [Ended, Buffer]>();
    ended.promise.catch(() => {});
    this.#trying.set(id, { resolve: (message, body) => ended.resolve([message, body]), reject: ended.reject, onUsage }); // has its place
    let why = '';
    const stop = (): void => line.say({ do: 'stop', id });
    const watching = setInterval(() => {
      if (why !== '' || (why = halted()) === '') return;
      stop();
    }, HALTS_MS);
    try {
      const wanted = [workspace.base, ...(workspace.from === null ? [] : [workspace.from])];
      const missing = wanted.filter((commit) => !tips.has(commit));
      const packs = await Promise.all(missing.map((commit) => packOf(io, workspace.repository, commit, [...tips])));
      for (const [i, pack] of packs.entries()) {
        line.say({ do: 'keep' }, pack);
        tips.add(missing[i]!);
      }
      line.say({ do: 'try', id, workspace, agent, limits });
      io.signal.addEventListener('abort', stop, { once: true });
      if (io.signal.aborted) stop();
      const [message, body] = await ended.promise;
      if (message.do === 'done') return { done: message, body };
      for (const commit of missing) tips.delete(commit); // it may be this that could not be kept
      if (message.interrupted && why === '' && !io.signal.aborted) this.#restsUntil = performance.now() + AGAIN_MS;
      if (message.interrupted) throw new InterruptedError(why === '' ? message.detail : why);
      throw new ActivityError(`on ${this.name}: ${message.detail}`, message);
    } finally {
      clearInterval(watching);
      io.signal.removeEventListener('abort', stop);
      this.#trying.delete(id);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#again);
    this.#connected?.line.close();
    if (this.#connected === null) return;
    const { stream } = this.#connected;
    this.#connected = null;
    stream.stream.writable.end(); // it takes away what it made, and ends
    const late = setTimeout(() => void stream.close(), CLOSE_MS);
    await stream.closed;
    clearTimeout(late);
  }
}

export class Machines {
  readonly #machines: readonly Machine[];

  private constructor(machines: readonly Machine[]) {
    this.#machines = machines;
  }

  /** All of them or none: a machine that somebody named and that is not there is a mistake to be told. */
  static async open(
    names: readonly string[],
    { version, sandbox }: { readonly version: string; readonly sandbox: work.RunSpec['sandbox'] },
  ): Promise<Outcome<Machines>> {
    const all = new Machines(names.map((name) => new Machine(name, version, sandbox)));
    const tried = await Promise.allSettled(all.#machines.map((machine) => machine.connect()));
    const problems = tried.flatMap((one) => (one.status === 'rejected' ? [(one.reason as Error).message] : []));
    if (problems.length === 0) return { ok: true, value: all };
    await all.close();
    const next = 'run skein doctor on that machine, in its clone of this repository';
    return refuse('missing', problems[0]!, problems.slice(1), next);
  }

  /** Agents at once. */
  get places(): number {
    return this.#machines.reduce((sum, { places }) => sum + places, 0);
  }

  /** Where the next agent may run; null: nowhere but here. */
  free(): Machine | null {
    const [most] = this.#machines.toSorted((a, b) => b.free - a.free);
    return most !== undefined && most.free > 0 ? most : null;
  }

  async close(): Promise<void> {
    await Promise.all(this.#machines.map((machine) => machine.close()));
  }
}

export interface Elsewhere {
  readonly halts: HaltRegister;
  /** Of the run, besides `global`. */
  readonly scopes: readonly string[];
  readonly limits: work.Limits;
  readonly onUsage: OnUsage;
}

/** Agents run where there is a place, on other machines first, because this one also checks. `here` is what holds for those of here. */
export function elsewhere(
  table: WorkTable,
  machines: Machines | null,
  { halts, scopes, limits, onUsage }: Elsewhere,
  here: (table: WorkTable) => WorkTable,
): WorkTable {
  const local = here(table);
  if (machines === null) return local;
  /** By the clone that was made with it. */
  const made = new Map<string, work.WorkspacePayload>();
  const agent: ActivityFunction<work.AgentPayload, work.AgentResult> = async (payload, io) => {
    const workspace = made.get(payload.workspace);
    const asked = ['global', ...scopes, ...agentScopes(payload.agent)];
    // Programs of goals need what lies here; after a halt the first ones go where their stage is watched.
    const isBound = payload.agent.only !== null || payload.agent.kind === 'recorded' || halts.read().stage(asked).share < 100;
    const machine = workspace === undefined || isBound ? null : machines.free();
    if (machine === null) return local['work.agent'](payload, io);
    const halted = (): string => {
      const [halt] = halts.read().inForce(asked);
      return halt === undefined || halt.level === 'FROZEN' || halt.level === 'REDUCING'
        ? ''
        : `${haltId(halt.order.epoch)} (${halt.level} ${halt.order.scope})`;
    };
    const recording: Promise<void>[] = [];
    // The edits of an interrupted attempt stay on that machine, so its session cannot be continued.
    const used = (usage: work.AgentUsage): void => void recording.push(onUsage(payload, { ...usage, session: null }));
    const trying = machine.try({ workspace: workspace!, agent: payload, limits }, io, halted, used);
    const { done, body } = await trying.catch(async (error: unknown) => {
      await Promise.all(recording);
      throw error;
    });
    const { result, change, violations, printed, transcript = 0 } = done;
    keepTranscript(payload, body.subarray(printed, printed + transcript));
    await takePack(io, payload.repository, body.subarray(printed + transcript));
    await table['work.workspace']({ ...workspace!, from: change }, io);
    const output = result.output === null ? null : await io.blobs.put(body.subarray(0, printed));
    return { ...result, output, machine: machine.name, ...(violations.length === 0 ? {} : { violations }) };
  };
  return {
    ...local,
    'work.workspace': async (payload, io) => {
      const result = await local['work.workspace'](payload, io);
      made.set(result.path, payload);
      return result;
    },
    'work.agent': agent,
    'work.discard': (payload, io) => {
      for (const [path, { task, fence }] of made) if (task === payload.task && fence === payload.fence) made.delete(path);
      return local['work.discard'](payload, io);
    },
  };
}
