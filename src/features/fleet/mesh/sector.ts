/** What the member hosts of a node see of it. */
import type { Frame } from '../../mesh/core/index.ts';
import type { MeshClock } from './alarm.ts';
import type { MemberGuard } from './guard.ts';
import type { SpendBatch, SpendReports } from './spend-reports.ts';

export interface Sector {
  readonly clock: MeshClock;
  readonly guard: MemberGuard;
  /** The node's labels. */
  readonly labels: Readonly<Record<string, string>>;
  /** The names of the fleet's agents. */
  readonly agents: readonly string[];
  /** Connects a member host to the coordinator. */
  attach(host: AttachedHost): HostLink;
  /** `charge` resolves with whether the batch is durable. */
  readonly spending: { readonly reports: SpendReports; charge(batch: SpendBatch): Promise<boolean> };
  warn(detail: string): void;
}

export interface AttachedHost {
  receive(frame: Frame): void;
  /** The coordinator has removed the host for an invalid frame. */
  dropped(reason: string): void;
}

export interface HostLink {
  send(frame: Frame): void;
  /** Its members leave the mesh. */
  detach(): void;
}
