/** The download of a local model's weights, against a stand-in for the hub. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { download, reportsDamage } from '../../../src/features/memory/io/models/download.ts';
import { newHome } from './embeddings-server.ts';
import { modelHub } from './model-hub.ts';

async function setUp() {
  const state = { weights: randomBytes(300_000), folder: newHome() };
  const hub = await modelHub(() => state.weights.subarray());
  const path = join(state.folder, 'model.onnx');
  /** Downloads, and calls `interrupt` and drops the connection once 1,000 bytes have arrived. */
  const start = (interrupt) => {
    if (interrupt !== undefined) hub.stallAfter = 1000;
    return download(new URL(`${hub.url}/model.onnx`), path, (received) => {
      if (interrupt === undefined || received !== 1000) return;
      interrupt();
      interrupt = undefined;
      hub.disconnect();
    });
  };
  const expectComplete = () => {
    expect(readdirSync(state.folder)).toEqual(['model.onnx']);
    expect(readFileSync(path).equals(state.weights)).toBe(true);
  };
  return Object.assign(state, { hub, path, start, expectComplete });
}

it.each([true, false])(
  'a model download continues after a lost connection, and removes partial files (range requests: %s)',
  async (hasRanges) => {
    const { hub, path, start, expectComplete } = await setUp();
    hub.hasRanges = hasRanges;
    writeFileSync(`${path}.tmp.123.abc`, 'left by Transformers.js');
    await start(() => {});
    expect(hub.offsets).toEqual(hasRanges ? [1000] : []);
    expectComplete();
  },
);

it('a failed model download names the cause, and the next one resumes at the same byte offset', async () => {
  const state = await setUp();
  const { weights } = state;
  await expect(state.start(() => (state.weights = null))).rejects.toThrow(
    /the download of http:\S+model.onnx failed: HTTP 404/,
  );
  expect(readdirSync(state.folder)).not.toContain('model.onnx');
  state.weights = weights;
  await state.start();
  expect(state.hub.offsets).toEqual([1000]);
  state.expectComplete();
});

it('does not mix two versions of the weights', async () => {
  const state = await setUp();
  await state.start(() => (state.weights = randomBytes(300_000)));
  state.expectComplete();
});

it('lets several downloads run at once', async () => {
  const { start, expectComplete } = await setUp();
  await Promise.all([start(), start(), start()]);
  expectComplete();
});

it("keeps the complete file when a third download has taken the partial file's name", async () => {
  const { hub, path, folder, weights, expectComplete } = await setUp();
  await download(new URL(`${hub.url}/model.onnx`), path, (received, total) => {
    if (received < total) return;
    const partial = join(folder, readdirSync(folder)[0]);
    renameSync(partial, path);
    writeFileSync(partial, weights.subarray(0, 10));
  });
  expectComplete();
});

it.each([
  ['Load model from /cache/model.onnx failed:Protobuf parsing failed.', true],
  ['Unexpected end of JSON input', true],
  [
    'Service unavailable error occurred while trying to load file: "https://hub.example/m/tokenizer.json".',
    false,
  ],
])('downloads the weights again only after damage: %s', (message, isDamage) => {
  expect(reportsDamage(new Error(message))).toBe(isDamage);
});
