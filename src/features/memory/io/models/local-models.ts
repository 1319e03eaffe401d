/** Embedding and reranking models on this machine. One child process runs them all. It starts on first use, and ends when it is idle. */
import { type ChildProcess, fork } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, extname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { cacheHome } from '../../../../runtime/embedded/places.ts';
import { EmbeddingError, type Provider } from '../vectors/providers.ts';

/** The default models. Each has 23 million parameters and the Apache licence, and answers within a second on two cores. */
const DEFAULT_MODELS = { embed: 'Xenova/all-MiniLM-L6-v2', rerank: 'Xenova/ms-marco-MiniLM-L-6-v2' } as const;
export const RERANK_MS = 9000; // together with the longest wait for embeddings, this stays below a recall's 30 s timeout
const IDLE_MS = 600_000;

export interface ModelRequest {
  readonly id: number;
  readonly task: keyof typeof DEFAULT_MODELS;
  /** A name on the model hub, or an absolute path. */
  readonly model: string;
  /** The directory for downloaded models. */
  readonly cache: string;
  readonly texts: readonly string[];
  readonly query?: string;
  /** The caller's deadline. Work after it is abandoned, because it would only delay other requests. */
  readonly until?: number;
}

export type ModelAnswer = { readonly id: number } & ({ readonly rows: number[][] } | { readonly error: string });

let current: ModelProcess | null = null;

export function localProvider(given: true | string): Provider {
  const model = resolveModel('embed', given);
  const label = `the local model ${model}`;
  return {
    model,
    label,
    batchMax: undefined,
    embed: (texts) =>
      runModel({ task: 'embed', model, texts }).catch((error: unknown) => {
        throw new EmbeddingError('unavailable', `${label} failed: ${errorMessage(error)}`);
      }),
  };
}

export function localReranker(given: true | string): (query: string, texts: readonly string[]) => Promise<number[]> {
  const model = resolveModel('rerank', given);
  return async (query, texts) =>
    (await runModel({ task: 'rerank', model, texts, query, until: Date.now() + RERANK_MS })).map((logits) => logits.at(-1)!);
}

/**
 * Resolves a model option to a Hugging Face name or an absolute path. A value that looks like a local path is never sent to the
 * hub, even if it does not exist.
 */
function resolveModel(task: ModelRequest['task'], given: true | string): string {
  if (given === true) return DEFAULT_MODELS[task];
  return /^\w[\w.-]*\/\w[\w.-]*$/.test(given) && !existsSync(dirname(given)) ? given : resolve(given);
}

function runModel(request: Omit<ModelRequest, 'id' | 'cache'>): Promise<number[][]> {
  if (current?.isUsable !== true) current = new ModelProcess();
  return current.request({ ...request, cache: join(cacheHome(), 'models') });
}

class ModelProcess {
  isUsable = true;
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, PromiseWithResolvers<number[][]>>();
  readonly #idle = setTimeout(() => this.#waiting.size === 0 && this.#end('it was idle'), IDLE_MS).unref();
  #lastId = 0;

  constructor() {
    const own = fileURLToPath(import.meta.url);
    this.#child = fork(join(dirname(own), `model-process${extname(own)}`), {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    this.#child.on('message', (answer: ModelAnswer) => {
      const pending = this.#waiting.get(answer.id);
      this.#waiting.delete(answer.id);
      this.#idle.refresh();
      if ('rows' in answer) pending?.resolve(answer.rows);
      else pending?.reject(new Error(answer.error));
    });
    this.#child.on('error', (error) => this.#end(error.message));
    this.#child.on('exit', (code, signal) => this.#end(`its process ended with ${signal ?? code}`));
    // The child need not keep the program alive, because every caller has a timeout timer that does.
    this.#child.unref();
    this.#child.channel?.unref();
  }

  request(request: Omit<ModelRequest, 'id'>): Promise<number[][]> {
    const [id, answer] = [++this.#lastId, Promise.withResolvers<number[][]>()];
    this.#waiting.set(id, answer);
    this.#child.send({ id, ...request });
    return answer.promise;
  }

  #end(reason: string): void {
    this.isUsable = false;
    clearTimeout(this.#idle);
    this.#child.kill('SIGKILL');
    for (const { reject } of this.#waiting.values()) reject(new Error(reason));
    this.#waiting.clear();
  }
}
