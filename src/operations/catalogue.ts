/** Every contract that Skein defines with a wire number, whichever feature owns it. */
import { catalogue } from '../core/contracts/index.ts';
import type { ContractRegistry } from '../core/protocol/index.ts';
import { TRADING_CATALOGUE } from '../features/fleet/contracts/index.ts';
import { RUN_CATALOGUE } from '../features/runs/contracts/index.ts';

export function builtInContracts(): ContractRegistry {
  return catalogue(RUN_CATALOGUE, TRADING_CATALOGUE);
}
