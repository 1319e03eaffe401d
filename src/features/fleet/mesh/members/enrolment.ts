/**
 * Compares the members that the key registry has enrolled with those that are connected. For an
 * action the root does that, at the instant of the invitation. This file serves the other requests.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorMessage, SkeinError } from '../../../../core/kernel/index.ts';
import type {
  Coordinator,
  EnrolledSelection,
  MemberSelection,
  SurveyAnswer,
  SurveyRequest,
} from '../core/index.ts';
import { findAway } from '../core/members/presence.ts';
import type { KeyRegistry } from '../../keys/registry.ts';
import { hasLabels } from '../current-values.ts';
import type { MeshLink } from '../link.ts';
import { publicMembers } from './member-info.ts';
import type { MeshMember } from '../types.ts';

const JOIN_MS_MAX = 10_000;
const JOIN_POLL_MS = 25;

type Survey = (
  selection: MemberSelection,
  mode: Pick<SurveyRequest, 'away' | 'grouped'>,
) => Promise<SurveyAnswer>;

export class Enrolment {
  readonly #registry: KeyRegistry;
  readonly #link: MeshLink | undefined;
  readonly #coordinator: Coordinator;
  readonly #survey: Survey;

  constructor(
    registry: KeyRegistry,
    link: MeshLink | undefined,
    coordinator: Coordinator,
    survey: Survey,
  ) {
    this.#registry = registry;
    this.#link = link;
    this.#coordinator = coordinator;
    this.#survey = survey;
  }

  /** The names of the selected enrolled members. */
  select({ action, offer, contract, capability, members, labels }: EnrolledSelection): string[] {
    const named = members && new Set(members);
    const selected: string[] = [];
    for (const group of this.#registry.state.enrolled(Date.now())) {
      const types = [...group.actions, ...group.offers];
      const capabilities = [
        group.labels['capability'],
        ...types,
        ...types.map((type) => type.split('.')[2]),
      ];
      const hasContract =
        allows(group.actions, action) && allows(group.offers, offer) && allows(types, contract);
      if (!hasContract || !allows(capabilities, capability) || !hasLabels(group.labels, labels)) {
        continue;
      }
      for (const name of group.names) if (named?.has(name) !== false) selected.push(name);
    }
    return selected;
  }

  /**
   * The selected enrolled members that are not connected, or were not when a gather found the
   * `listed` ones available.
   */
  async findAway(
    selection: EnrolledSelection,
    listed?: readonly { readonly name: string }[],
  ): Promise<readonly string[]> {
    // In an outage, the last reading has to do.
    if (this.#link !== undefined) await this.#registry.refresh().catch(() => {});
    const enrolled = this.select(selection);
    if (enrolled.length === 0) return [];
    if (listed !== undefined) {
      const unlisted = findAway(enrolled, [namesOf(listed)]);
      return findAway(unlisted, [
        namesOf((await this.#list({ members: unlisted })).filter(isKeptOut)),
      ]);
    }
    if (this.#link === undefined) return findAway(enrolled, [this.#coordinator.names()]);
    return (await this.#survey({ members: [] }, { away: selection })).away ?? [];
  }

  /**
   * Waits until the root, which may be another node, has joined a function member. Throws if it has
   * not within `timeoutMs`.
   */
  async awaitJoin(name: string, timeoutMs: number = JOIN_MS_MAX): Promise<void> {
    if (this.#link === undefined) return;
    const deadline = performance.now() + timeoutMs;
    let cause = '';
    do {
      try {
        if ((await this.#list({ members: [name] })).length > 0) return;
        cause = `the mesh's root has not joined it within ${timeoutMs} ms`;
      } catch (error) {
        cause = errorMessage(error);
      }
      await sleep(JOIN_POLL_MS);
    } while (performance.now() < deadline);
    throw new SkeinError(
      'unavailable',
      `${name} is registered, but cannot be called yet: ${cause}. Run skein mesh members to see when it has joined`,
    );
  }

  async #list(selection: MemberSelection): Promise<MeshMember[]> {
    if (selection.members?.length === 0) return [];
    return (await this.#survey(selection, { grouped: true })).members.flatMap((info) =>
      publicMembers(info, true),
    );
  }
}

function allows(declared: readonly (string | undefined)[], wanted: string | undefined): boolean {
  return wanted === undefined || declared.includes(wanted);
}

function isKeptOut({ state, breaker }: MeshMember): boolean {
  return state !== 'up' || breaker !== 'closed';
}

function namesOf(members: readonly { readonly name: string }[]): Set<string> {
  return new Set(members.map(({ name }) => name));
}
