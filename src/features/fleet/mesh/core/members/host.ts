/**
 * The lowest tier of a fleet's mesh: the members of one process or connection. It keeps them
 * registered with the node's coordinator, also across reconnects, and runs their part of each
 * two-phase operation as a `HostRun`. It is a state machine without I/O, whose inputs and effects
 * are described in `machines.ts`.
 */
import { earliest, Uplink } from './connections.ts';
import { HostRun } from './host-run.ts';
import { chunks } from './link.ts';
import type { HostEffect, HostInput, HostOptions, Machine } from './machines.ts';
import type { HostToSector, SectorToHost } from './messages.ts';
import type { MemberSpec } from './types.ts';

export class MemberHost implements Machine<HostInput, HostEffect> {
  readonly #uplink: Uplink<HostToSector, SectorToHost>;
  readonly #commitLeadMs: number;
  readonly #members = new Map<string, MemberSpec>();
  readonly #runs = new Map<string, HostRun>();
  /**
   * Membership changes not yet sent to the coordinator. Departures are sent first, so a name can
   * leave and join again.
   */
  readonly #joining = new Set<string>();
  #leaving: string[] = [];
  #effects: HostEffect[] = [];

  constructor(options: HostOptions) {
    this.#commitLeadMs = options.commitLeadMs ?? 0;
    this.#uplink = new Uplink(options, {
      up: () => {
        for (const name of this.#members.keys()) this.#joining.add(name);
      },
      down: (now) => {
        for (const run of this.#runs.values()) run.detach(now);
      },
      message: (message, now) => this.#receive(message, now),
    });
  }

  handle(input: HostInput, now: number): void {
    switch (input.type) {
      case 'frame':
        return this.#uplink.receive(input.frame, now);
      case 'closed':
        return this.#uplink.reset(now);
      case 'join': {
        const { name } = input.member;
        if (this.#members.has(name)) {
          return void this.#effects.push({ type: 'name-taken', names: [name] });
        }
        this.#members.set(name, input.member);
        return void this.#joining.add(name);
      }
      case 'leave':
        return this.#leave(input.name);
      default:
        return this.#runs.get(input.run)?.answer(input, now);
    }
  }

  poll(now: number): HostEffect[] {
    if (this.#uplink.link.isLost) this.#uplink.reset(now);
    const effects = this.#effects;
    this.#effects = [];
    for (const members of chunks(this.#leaving)) this.#uplink.send({ type: 'leave', members });
    for (const names of chunks([...this.#joining])) {
      this.#uplink.send({ type: 'join', members: names.map((name) => this.#members.get(name)!) });
    }
    this.#leaving = [];
    this.#joining.clear();
    for (const [id, run] of this.#runs) {
      run.poll(now, effects);
      if (run.isFinished) this.#runs.delete(id);
    }
    // Frames go first. The other effects call members' code, which may take long and would distort
    // the latency that pings measure.
    return [
      ...this.#uplink.flush(now).map((frame) => ({ type: 'send', frame }) as const),
      ...effects,
    ];
  }

  wakeAt(): number {
    return Math.min(this.#uplink.link.wakeAt(), earliest(this.#runs.values()));
  }

  #leave(name: string): void {
    if (!this.#members.delete(name)) return;
    this.#joining.delete(name);
    this.#leaving.push(name);
    for (const run of this.#runs.values()) run.leave(name);
  }

  #receive(message: SectorToHost, now: number): void {
    const clock = this.#uplink.link.clock(now);
    if (message.type === 'decide') return this.#runs.get(message.run)?.decide(message, clock, now);
    if (message.type === 'conclude') return this.#runs.get(message.run)?.conclude(now);
    if (message.type === 'prepare') {
      const run = new HostRun(message, clock, this.#commitLeadMs, (reply) =>
        this.#uplink.send(reply),
      );
      // Withdraw the invited members that have since left, or rejoined without this action.
      for (const name of message.members) {
        if (!this.#members.get(name)?.actions.includes(message.action)) run.leave(name);
      }
      return void this.#runs.set(message.run, run);
    }
    // The remaining message is `joined`. Its `taken` names already belong to other members of the
    // node.
    const names = message.members.filter((name) => this.#members.has(name));
    const taken = message.taken.filter((name) => this.#members.has(name));
    for (const name of taken) this.#leave(name);
    if (names.length > 0) this.#effects.push({ type: 'joined', names });
    if (taken.length > 0) this.#effects.push({ type: 'name-taken', names: taken });
  }
}
