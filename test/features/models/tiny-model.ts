/** A model of 116,000 seeded random weights, for tests with a real llama-server. */
import { generateModel } from '../../../examples/cost/tiny-model.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';

export function tinyModel(): Buffer {
  const random = seededRandom('tiny');
  return generateModel(() => random.unit());
}
