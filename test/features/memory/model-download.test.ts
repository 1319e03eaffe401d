/** The download of a local model's weights, against a stand-in for the hub. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { download } from '../../../src/features/memory/io/models/download.ts';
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
  const expectComplete = () =>
    expect([readdirSync(state.folder), readFileSync(path).equals(state.weights)]).toEqual([['model.onnx'], true]);
  return Object.assign(state, { hub, path, start, expectComplete });
}

it.each([true, false])('continues after a lost connection, and removes leftovers (ranges: %s)', async (hasRanges) => {
  const { hub, path, start, expectComplete } = await setUp();
  hub.hasRanges = hasRanges;
  writeFileSync(`${path}.tmp.123.abc`, 'left by Transformers.js');
  await start(() => {});
  expect(hub.offsets).toEqual(hasRanges ? [1000] : []);
  expectComplete();
});

it('names the cause of a failure, and continues from there the next time', async () => {
  const state = await setUp();
  const { weights } = state;
  await expect(state.start(() => (state.weights = null))).rejects.toThrow(/the download of http:\S+model.onnx failed: HTTP 404/);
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
