/**
 * The model agent's session: its conversation, stored after each step so that a later attempt at
 * the task can continue it. Only the agent's process reads the messages. stored-sessions.ts keeps
 * the file between attempts.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { readTextFile, resolveInside } from './files.ts';
import type { ModelMessage } from './messages.ts';
import { targetPath, type ToolExchange } from './pruning.ts';

/** What an attempt may have to add to an earlier conversation about its task. */
export interface SessionJob {
  readonly file: string;
  readonly task: string;
  /** What was wrong with each earlier attempt, oldest first. */
  readonly failures: readonly string[];
  /** The other parts of the prompt that can change between attempts, such as a person's replies. */
  readonly news: readonly string[];
}

/** The state of a conversation after a complete step. */
export interface Progress {
  readonly messages: readonly ModelMessage[];
  readonly exchanges: readonly ToolExchange[];
  readonly steps: number;
}

interface StoredSession extends Progress {
  readonly version: 1;
  readonly model: string;
  readonly task: string;
  /** Hashes of the failures and news that the messages contain. */
  readonly told: readonly string[];
  /** Each file that a call has named, with its hash after that call. */
  readonly files: readonly (readonly [path: string, hash: string | null])[];
}

const FILE_TOOLS: ReadonlySet<string> = new Set(['read', 'edit', 'write', 'remove']);

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

export class Session {
  /**
   * The earlier conversation with this attempt's message appended, or null if the attempt starts a
   * new one.
   */
  readonly resumed: Progress | null;
  readonly #job: SessionJob;
  readonly #model: string;
  readonly #root: string;
  readonly #files: Map<string, string | null>;
  readonly #hashed: WeakSet<ToolExchange>;

  /** `prompt` is the whole task, and `root` the real path of the clone. */
  constructor(job: SessionJob, prompt: string, model: string, root: string) {
    const stored = existsSync(job.file)
      ? (JSON.parse(readFileSync(job.file, 'utf8')) as StoredSession)
      : null;
    // A provider rejects another model's signed reasoning.
    const earlier = stored?.version === 1 && stored.model === model ? stored : null;

    this.#job = job;
    this.#model = model;
    this.#root = root;
    this.#files = new Map(earlier?.files);
    this.#hashed = new WeakSet(earlier?.exchanges);
    this.resumed = earlier && {
      ...earlier,
      messages: [...earlier.messages, ...this.#continuation(earlier, prompt)],
    };
  }

  save(progress: Progress): void {
    for (const exchange of progress.exchanges) {
      const path =
        exchange.ok && FILE_TOOLS.has(exchange.tool) && !this.#hashed.has(exchange)
          ? targetPath(exchange)
          : null;
      if (path !== null) this.#files.set(path, this.#hashFile(path));
      this.#hashed.add(exchange);
    }

    const { file, task, failures, news } = this.#job;
    const told = [JSON.stringify(failures), ...news].map(sha256);
    const stored: StoredSession = {
      ...progress,
      version: 1,
      model: this.#model,
      task,
      told,
      files: [...this.#files],
    };
    writeFileSync(`${file}.new`, JSON.stringify(stored));
    renameSync(`${file}.new`, file);
  }

  #continuation({ messages, task, told }: StoredSession, prompt: string): ModelMessage[] {
    const { failures, news } = this.#job;
    const isNew = (text: string): boolean => text !== '' && !told.includes(sha256(text));
    const rejection =
      failures.length > 0 && isNew(JSON.stringify(failures)) ? [failures.at(-1)!] : [];
    const added = task === this.#job.task ? [...rejection, ...news.filter(isNew)] : [prompt];

    const changed = [...this.#files]
      .filter(([path, hash]) => this.#hashFile(path) !== hash)
      .map(([path]) => path);
    const parts = [
      ...(added.length === 0 ? ['Continue the task.'] : added),
      ...(changed.length === 0
        ? []
        : [
            `These files have changed since you saw them, so read them again:\n${changed.join('\n')}`,
          ]),
    ];

    // Some chat templates require the user and the assistant to alternate.
    const reply: ModelMessage[] =
      messages.at(-1)?.role === 'assistant' ? [] : [{ role: 'assistant', content: '...' }];
    return [...reply, { role: 'user', content: parts.join('\n\n') }];
  }

  /** Null for anything but a text file of the clone. */
  #hashFile(path: string): string | null {
    try {
      return sha256(readTextFile(resolveInside(this.#root, path)).text);
    } catch {
      return null;
    }
  }
}
