/**
 * Where the settings of feature flags are kept: in the fleet's host, which in a cluster is its
 * first partition.
 */
import type { Flow } from '../engine/index.ts';
import { ChangeFlag, type FlagChange, type FlagSetting } from '../core/index.ts';
import { askFlags } from '../ask.ts';

export type FlagSettings = ReadonlyMap<string, FlagSetting>;

export interface FlagStore {
  /** Includes every change that had resolved before the call. */
  read(): Promise<FlagSettings>;
  /** Resolves once the change is durable. A repeat with the same `token` changes nothing. */
  change(change: FlagChange, token: string): Promise<void>;
}

export function hostFlags(opened: Promise<Pick<Flow, 'host'>>): FlagStore {
  return {
    read: async () => new Map(await askFlags((await opened).host, null)),
    async change(change, token) {
      await (
        await opened
      ).host.say(ChangeFlag, change, { priority: 0, idempotencyKey: `flag/${token}` });
    },
  };
}
