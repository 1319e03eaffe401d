/**
 * The child process that runs local embedding and reranking models. It is separate because
 * inference blocks its thread, and a crash in native code must not take down a fleet.
 */
import { existsSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { isAbsolute, join } from 'node:path';
import { errorMessage } from '../../../../core/kernel/index.ts';
import { followProxyVariables } from '../../../../runtime/embedded/proxy/clients.ts';
import { download, reportsDamage } from './download.ts';
import type { ModelMessage, ModelRequest } from './local-models.ts';

const PACKAGE = '@huggingface/transformers';
const BATCH = 8;
const WEIGHTS = 'onnx/model.onnx';
const PROGRESS_STEP_BYTES = 5e6;

interface Tensor {
  tolist(): number[][];
}
type Loader<T> = { from_pretrained(model: string, options: object): Promise<T> };

/** The part of Transformers.js that is used here. */
interface Transformers {
  readonly env: { remoteHost: string };
  readonly AutoTokenizer: Loader<(texts: readonly string[], options: object) => object>;
  readonly AutoModelForSequenceClassification: Loader<
    (input: object) => Promise<{ readonly logits: Tensor }>
  >;
  pipeline(
    task: string,
    model: string,
    options: object,
  ): Promise<(texts: readonly string[], options: object) => Promise<Tensor>>;
}

/** Returns one row of numbers for each text: its embedding, or its reranking logits. */
type Model = (texts: readonly string[], query: string) => Promise<number[][]>;

const models = new Map<string, Promise<Model>>();
/**
 * The models that were downloaded again because they were damaged. Once is enough to tell that the
 * hub's copy is damaged too.
 */
const repaired = new Set<string>();

followProxyVariables();
// Exit at once when the parent is gone. A running download would delay a normal exit, and the next
// process continues it.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
// Ignore Ctrl-C, which reaches the whole process group, because the parent may still need this
// process.
process.on('SIGINT', () => {});
process.on('message', (request: ModelRequest) => {
  run(request).then(
    (rows) => reply({ id: request.id, rows }),
    (error: unknown) => reply({ id: request.id, error: errorMessage(error) }),
  );
});

function reply(message: ModelMessage): void {
  if (process.connected) process.send!(message);
}

async function run(request: ModelRequest): Promise<number[][]> {
  const { task, texts, query = '' } = request;
  const name = `${task} ${request.model}`;
  if (!models.has(name)) models.set(name, loadOrRepair(request));
  const model = await models.get(name)!.catch((error: unknown) => {
    models.delete(name);
    throw error;
  });
  // Sort by length, because each batch is padded to its longest text.
  const order = [...texts.keys()].toSorted((a, b) => texts[a]!.length - texts[b]!.length);
  const rows: number[][] = [];
  for (let at = 0; at < order.length; at += BATCH) {
    if (Date.now() > (request.until ?? Infinity)) {
      throw new Error('the model is too slow for this load');
    }
    const batch = order.slice(at, at + BATCH);
    const chosen = batch.map((i) => texts[i]!);
    for (const [i, row] of (await model(chosen, query)).entries()) rows[batch[i]!] = row;
  }
  return rows;
}

async function loadOrRepair(request: ModelRequest): Promise<Model> {
  const { model, cache } = request;
  const wasCached = !isAbsolute(model) && existsSync(join(cache, model, WEIGHTS));
  try {
    return await load(request);
  } catch (error) {
    if (!wasCached || repaired.has(model) || !reportsDamage(error)) throw error;
    repaired.add(model);
    rmSync(join(cache, model), { recursive: true, force: true });
    return load(request);
  }
}

/**
 * Puts the weights where Transformers.js looks for them. It downloads the model's small files
 * itself.
 */
async function downloadWeights(hub: string, model: string, cache: string): Promise<void> {
  const url = new URL(`${hub.replace(/\/$/, '')}/${model}/resolve/main/${WEIGHTS}`);
  const megabytes = (bytes: number): number => Math.round(bytes / 1e6);
  let reported = -Infinity;
  try {
    await download(url, join(cache, model, WEIGHTS), (received, total) => {
      if (Math.abs(received - reported) < PROGRESS_STEP_BYTES && received !== total) return;
      reported = received;
      reply({
        model,
        progress: `${megabytes(received)}${total === 0 ? '' : ` of ${megabytes(total)}`} MB`,
      });
    });
  } finally {
    reply({ model, progress: null });
  }
}

async function load({ task, model, cache }: ModelRequest): Promise<Model> {
  const library = transformers();
  if (process.env['HF_ENDPOINT']) library.env.remoteHost = process.env['HF_ENDPOINT'];
  const isFolder = isAbsolute(model);
  if (!isFolder && !existsSync(join(cache, model, WEIGHTS))) {
    await downloadWeights(library.env.remoteHost, model, cache);
  }
  const isQuantized = isFolder && !existsSync(join(model, WEIGHTS));
  if (isQuantized && !existsSync(join(model, 'onnx', 'model_quantized.onnx'))) {
    throw new Error('the folder has no onnx/model.onnx');
  }
  const options = {
    cache_dir: cache,
    local_files_only: isFolder,
    dtype: isQuantized ? 'q8' : 'fp32',
  };
  if (task === 'embed') {
    const extract = await library.pipeline('feature-extraction', model, options);
    return async (texts) => (await extract(texts, { pooling: 'mean', normalize: true })).tolist();
  }
  const tokenize = await library.AutoTokenizer.from_pretrained(model, options);
  const classify = await library.AutoModelForSequenceClassification.from_pretrained(model, options);
  return async (texts, query) => {
    const queries = texts.map(() => query);
    return (
      await classify(tokenize(queries, { text_pair: texts, padding: true, truncation: true }))
    ).logits.tolist();
  };
}

/**
 * Loads the optional package from Skein's own dependencies, or from the current project if `skein`
 * is installed globally.
 */
function transformers(): Transformers {
  for (const base of [import.meta.url, join(process.cwd(), 'package.json')]) {
    try {
      return createRequire(base)(PACKAGE) as Transformers;
    } catch (error) {
      if (!errorMessage(error).startsWith(`Cannot find module '${PACKAGE}'`)) throw error;
    }
  }
  throw new Error(
    `it needs an optional package: ONNXRUNTIME_NODE_INSTALL=skip npm install ${PACKAGE}`,
  );
}
