/**
 * The interface of a sector, the part of the mesh that runs in one fleet process, as its member
 * hosts use it. A member host runs the coordinated actions of a group of members: the instances of
 * an agent, or the members of a joined process.
 */
import type { Frame, RemotePath } from './core/index.ts';
import type { KeyHolder, SectorKeys } from '../keys/sector-keys.ts';
import type { MeshClock } from './alarm.ts';
import type { MemberGuard } from './guard.ts';
import type { SpendBatch, SpendReports } from './members/spend-reports.ts';

export interface Sector {
  readonly clock: MeshClock;
  readonly guard: MemberGuard;
  readonly keys: SectorKeys;
  /** The node's labels. */
  readonly labels: Readonly<Record<string, string>>;
  /** The names of the fleet's agents. */
  readonly agents: readonly string[];
  /** Connects a member host to the sector's coordinator. */
  attach(host: AttachedHost): HostLink;
  /** Records what members spend. `charge` resolves with whether the batch is durable. */
  readonly spending: {
    readonly reports: SpendReports;
    charge(batch: SpendBatch): Promise<boolean>;
  };
  warn(detail: string): void;
}

export interface AttachedHost {
  /** Present if the members are in another process. */
  readonly holder?: KeyHolder;
  /** Whether the host's link is direct. It must match the host's own option. */
  readonly isDirect?: boolean;
  receive(frame: Frame): void;
  /** Called when the coordinator has removed the host because it sent an invalid frame. */
  dropped(reason: string): void;
}

export interface HostLink {
  send(frame: Frame): void;
  /** Marks the host's members as remote, with the latest measurements. */
  measured(path: RemotePath): void;
  /** Disconnects the host. Its members leave the mesh. */
  detach(): void;
}
