/**
 * The child process that runs local embedding and reranking models. It is separate because inference blocks its thread, and a
 * crash in native code must not take down a fleet.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { isAbsolute, join } from 'node:path';
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { ModelAnswer, ModelRequest } from './local-models.ts';

const PACKAGE = '@huggingface/transformers';
const BATCH = 8;

interface Tensor {
  tolist(): number[][];
}
type Loader<T> = { from_pretrained(model: string, options: object): Promise<T> };

/** The part of Transformers.js that is used here. */
interface Transformers {
  readonly env: { remoteHost: string };
  readonly AutoTokenizer: Loader<(texts: readonly string[], options: object) => object>;
  readonly AutoModelForSequenceClassification: Loader<(input: object) => Promise<{ readonly logits: Tensor }>>;
  pipeline(task: string, model: string, options: object): Promise<(texts: readonly string[], options: object) => Promise<Tensor>>;
}

/** Returns one row of numbers for each text: its embedding, or its reranking logits. */
type Model = (texts: readonly string[], query: string) => Promise<number[][]>;

const models = new Map<string, Promise<Model>>();

// Exit at once when the parent is gone. There is nothing to save, and a running download would delay a normal exit.
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
// Ignore Ctrl-C, which reaches the whole process group, because the parent may still need this process.
process.on('SIGINT', () => {});
process.on('message', (request: ModelRequest) => {
  const reply = (answer: ModelAnswer): unknown => process.connected && process.send!(answer);
  run(request).then(
    (rows) => reply({ id: request.id, rows }),
    (error: unknown) => reply({ id: request.id, error: errorMessage(error) }),
  );
});

async function run(request: ModelRequest): Promise<number[][]> {
  const { task, texts, query = '' } = request;
  const name = `${task} ${request.model}`;
  if (!models.has(name)) models.set(name, load(request));
  const model = await models.get(name)!.catch((error: unknown) => {
    models.delete(name);
    throw error;
  });
  // Sort by length, because each batch is padded to its longest text.
  const order = [...texts.keys()].toSorted((a, b) => texts[a]!.length - texts[b]!.length);
  const rows: number[][] = [];
  for (let at = 0; at < order.length; at += BATCH) {
    if (Date.now() > (request.until ?? Infinity)) throw new Error('the model is too slow for this load');
    const batch = order.slice(at, at + BATCH);
    const chosen = batch.map((i) => texts[i]!);
    for (const [i, row] of (await model(chosen, query)).entries()) rows[batch[i]!] = row; // oxlint-disable-line no-await-in-loop -- bounds the memory
  }
  return rows;
}

async function load({ task, model, cache }: ModelRequest): Promise<Model> {
  const library = transformers();
  if (process.env['HF_ENDPOINT']) library.env.remoteHost = process.env['HF_ENDPOINT'];
  const isFolder = isAbsolute(model);
  const isQuantized = isFolder && !existsSync(join(model, 'onnx', 'model.onnx'));
  if (isQuantized && !existsSync(join(model, 'onnx', 'model_quantized.onnx')))
    throw new Error('the folder has no onnx/model.onnx');
  const options = { cache_dir: cache, local_files_only: isFolder, dtype: isQuantized ? 'q8' : 'fp32' };
  if (task === 'embed') {
    const extract = await library.pipeline('feature-extraction', model, options);
    return async (texts) => (await extract(texts, { pooling: 'mean', normalize: true })).tolist();
  }
  const tokenize = await library.AutoTokenizer.from_pretrained(model, options);
  const classify = await library.AutoModelForSequenceClassification.from_pretrained(model, options);
  return async (texts, query) => {
    const queries = texts.map(() => query);
    return (await classify(tokenize(queries, { text_pair: texts, padding: true, truncation: true }))).logits.tolist();
  };
}

/** Loads the optional package from Skein's own dependencies, or from the current project if `skein` is installed globally. */
function transformers(): Transformers {
  for (const base of [import.meta.url, join(process.cwd(), 'package.json')])
    try {
      return createRequire(base)(PACKAGE) as Transformers;
    } catch (error) {
      if (!errorMessage(error).startsWith(`Cannot find module '${PACKAGE}'`)) throw error;
    }
  throw new Error(`it needs an optional package: npm install ${PACKAGE}`);
}
