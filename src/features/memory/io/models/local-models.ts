/**
 * Embedding and reranking models on this machine. One child process runs them all. It starts on
 * first use, and ends when it is idle.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, extname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { cacheHome } from '../../../../runtime/embedded/places.ts';
import { EmbeddingError, type Provider } from '../vectors/providers.ts';

/**
 * The default models. Each has 23 million parameters and the Apache licence, and answers within a
 * second on two cores.
 */
const DEFAULT_MODELS = {
  embed: 'Xenova/all-MiniLM-L6-v2',
  rerank: 'cross-encoder/ms-marco-MiniLM-L6-v2',
} as const;
// Together with the longest wait for embeddings, this stays below a recall's 30 s timeout.
export const RERANK_MS = 9000;
const IDLE_MS = 600_000;
const PROGRESS_EVERY_MS = 500;

export interface ModelRequest {
  readonly id: number;
  readonly task: keyof typeof DEFAULT_MODELS;
  /** A name on the model hub, or an absolute path. */
  readonly model: string;
  /** The directory for downloaded models. */
  readonly cache: string;
  readonly texts: readonly string[];
  readonly query?: string;
  /**
   * The caller's deadline. Work after it is abandoned, because it would only delay other requests.
   */
  readonly until?: number;
}

/**
 * The answer to a request, or how much of a model has been downloaded. `progress` is null when the
 * download has ended.
 */
export type ModelMessage =
  | ({ readonly id: number } & ({ readonly rows: number[][] } | { readonly error: string }))
  | { readonly model: string; readonly progress: string | null };

let current: ModelProcess | null = null;

export function localProvider(given: true | string): Provider {
  const model = resolveModel('embed', given);
  const label = `the local model ${model}`;
  return {
    model,
    get label() {
      const progress = current?.downloads.get(model);
      return progress === undefined ? label : `${label} (downloading, ${progress})`;
    },
    batchMax: undefined,
    embed: (texts) =>
      runModel({ task: 'embed', model, texts }).catch((error: unknown) => {
        throw new EmbeddingError('unavailable', `${label} failed: ${errorMessage(error)}`);
      }),
  };
}

export function localReranker(
  given: true | string,
): (query: string, texts: readonly string[], previous?: readonly string[]) => Promise<number[]> {
  const model = resolveModel('rerank', given);
  return async (query, texts, previous = []) => {
    const progress = current?.downloads.get(model);
    if (progress !== undefined) throw new Error(`${model} is downloading, ${progress}`);
    // A reply such as "Yes, last Friday" answers a query only together with the turn before it.
    const passages = texts.map((text, i) => (previous[i] ? `${previous[i]}\n${text}` : text));
    const rows = await runModel({
      task: 'rerank',
      model,
      texts: passages,
      query,
      until: Date.now() + RERANK_MS,
    });
    return rows.map((logits) => logits.at(-1)!);
  };
}

/**
 * Loads a model without a timeout, and first downloads it if it is missing or damaged. `report`
 * gets lines of progress.
 */
export async function loadModel(
  task: ModelRequest['task'],
  given: true | string,
  report: (line: string) => void,
): Promise<void> {
  const model = resolveModel(task, given);
  let reported: string | undefined;
  // This timer also keeps the program alive.
  const timer = setInterval(() => {
    const progress = current?.downloads.get(model);
    if (progress !== undefined && progress !== reported) {
      report(`downloading ${model}: ${(reported = progress)}`);
    }
  }, PROGRESS_EVERY_MS);
  try {
    await runModel({ task, model, texts: [] });
    if (reported !== undefined) report(`downloaded ${model}`);
  } finally {
    clearInterval(timer);
  }
}

/**
 * Resolves a model option to a Hugging Face name or an absolute path. A value that looks like a
 * local path is never sent to the hub, even if it does not exist.
 */
function resolveModel(task: ModelRequest['task'], given: true | string): string {
  if (given === true) return DEFAULT_MODELS[task];
  return /^\w[\w.-]*\/\w[\w.-]*$/.test(given) && !existsSync(dirname(given))
    ? given
    : resolve(given);
}

function runModel(request: Omit<ModelRequest, 'id' | 'cache'>): Promise<number[][]> {
  if (current?.isUsable !== true) current = new ModelProcess();
  return current.request({ ...request, cache: join(cacheHome(), 'models') });
}

class ModelProcess {
  isUsable = true;
  /** The progress of each running download, by model. */
  readonly downloads = new Map<string, string>();
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, PromiseWithResolvers<number[][]>>();
  readonly #idle = setTimeout(
    () => this.#waiting.size === 0 && this.#end('it was idle'),
    IDLE_MS,
  ).unref();
  #lastId = 0;

  constructor() {
    const own = fileURLToPath(import.meta.url);
    this.#child = fork(join(dirname(own), `./model-process${extname(own)}`), {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    this.#child.on('message', (answer: ModelMessage) => {
      if ('progress' in answer) {
        if (answer.progress === null) this.downloads.delete(answer.model);
        else this.downloads.set(answer.model, answer.progress);
        return;
      }
      const pending = this.#waiting.get(answer.id);
      this.#waiting.delete(answer.id);
      this.#idle.refresh();
      if ('rows' in answer) pending?.resolve(answer.rows);
      else pending?.reject(new Error(answer.error));
    });
    this.#child.on('error', (error) => this.#end(error.message));
    this.#child.on('exit', (code, signal) => this.#end(`its process ended with ${signal ?? code}`));
    // The child need not keep the program alive, because every caller has a timeout timer that
    // does.
    this.#child.unref();
    this.#child.channel?.unref();
  }

  request(request: Omit<ModelRequest, 'id'>): Promise<number[][]> {
    const id = ++this.#lastId;
    const answer = Promise.withResolvers<number[][]>();
    this.#waiting.set(id, answer);
    this.#child.send({ id, ...request });
    return answer.promise;
  }

  #end(reason: string): void {
    this.isUsable = false;
    this.downloads.clear();
    clearTimeout(this.#idle);
    this.#child.kill('SIGKILL');
    for (const { reject } of this.#waiting.values()) reject(new Error(reason));
    this.#waiting.clear();
  }
}
