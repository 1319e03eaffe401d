/**
 * The part of the memory actor that collects evidence about which authors are reliable, and
 * computes each reader's trust in them for ranking search results.
 *
 * The evidence consists of two kinds of ordinary memories:
 * - A *verdict* says that one agent has checked another agent's memory, the *claim*, and found it
 *   true or false. Both words differ here from their meaning in runs.
 * - A *vouch* states directly how much one agent trusts another.
 *
 * A verdict counts only if its claim is or was in the same scope, and was written by the author
 * that the verdict names. Otherwise an agent could damage another's reputation with invented
 * claims.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import type { Millis } from '../../../../core/kernel/index.ts';
import { LargeMap } from '../../../../core/structures/large-map.ts';
import type { Vouch } from '../../../../core/trust/index.ts';
import { Reputation, type Evidence } from '../../../../core/trust/reputation.ts';
import { trustTable } from '../../../../core/trust/trust-table.ts';
import {
  DEFAULT_SCOPE_SETTINGS,
  isNamedCollective,
  isUserScope,
  mayRead,
  parseRequester,
  baseScopeName,
} from './access.ts';
import type { MemoryConfig } from '../config.ts';
import { isVerification, TRUST_HOLDS, TRUST_VOUCH } from '../entries/entry-requests.ts';
import type { EntryScope } from '../entries/entry-scope.ts';
import type { Federations } from './federations.ts';
import type { MemoryPart } from '../actor-part.ts';

// This many can be traversed in about a millisecond; beyond that, the oldest vouch is dropped.
const VOUCHES_MAX = 10_000;

/** Finds the scope that contains a memory, by the memory's id. */
interface ScopeLookup {
  findByEntryId(id: string): Pick<EntryScope, 'name' | 'readAuthor' | 'wasCreatedBy'> | null;
}

/** A memory that has at least one verdict, with its verdicts by their ids. */
interface Claim {
  /**
   * The claim's current author and scope. Null if the claim is missing or deleted, and undefined if
   * it has not been looked up yet.
   */
  said: Pick<Evidence, 'author' | 'scope'> | null | undefined;
  readonly verdicts: Map<string, Evidence>;
}

export class TrustEvidence implements MemoryPart {
  readonly name = 'trust';
  readonly handles: readonly [] = [];
  readonly #config: Pick<MemoryConfig, 'trust'>;
  readonly #federations: Pick<Federations, 'federationsFor' | 'members'>;
  readonly #scopes: ScopeLookup;
  /** The verdicts that currently count. */
  readonly #evidence: Reputation = new Reputation();
  /** All claims with verdicts, by claim id, whether or not those verdicts count. */
  readonly #claims: LargeMap<string, Claim> = new LargeMap();
  /** Maps a verdict's id to its claim's id. */
  readonly #claimByVerdict: LargeMap<string, string> = new LargeMap();
  readonly #vouches: Map<string, Vouch & Pick<Evidence, 'scope'>> = new Map();
  /**
   * Cached results of `tableFor`, by reader and scopes. Each is valid until the evidence changes or
   * the current time bucket ends. Evidence loses weight with age, one bucket at a time.
   */
  readonly #tables: Map<
    string,
    { readonly until: Millis; readonly table: Readonly<Record<string, number>> }
  > = new Map();

  constructor(
    config: Pick<MemoryConfig, 'trust'>,
    federations: Pick<Federations, 'federationsFor' | 'members'>,
    scopes: ScopeLookup,
  ) {
    this.#config = config;
    this.#federations = federations;
    this.#scopes = scopes;
  }

  /**
   * Updates the evidence from changed memory entries (`engrams`) and the ids of deleted ones
   * (`gone`).
   */
  changed({
    engrams,
    gone,
  }: {
    readonly engrams: readonly memory.EngramRecord[];
    readonly gone: readonly string[];
  }): void {
    const unresolvedClaims: string[] = [];
    for (const id of gone) {
      this.#removeEvidence(id);
      this.#updateClaim(id, null);
    }
    for (const { id, scope, subject, relation, object, author, changed: at } of engrams) {
      // A `control/` scope holds a federation's members and trust rules, on which the cached tables
      // depend.
      if (scope.startsWith('control/')) this.#tables.clear();
      this.#removeEvidence(id);
      // Evidence is stored as a fact with a subject, a relation and an object:
      // - a vouch: the trusted agent, `TRUST_VOUCH`, and the trust;
      // - a verdict: the claim's author, whether the claim holds, and the claim's id.
      // Archived evidence still counts, because any writer may archive a memory.
      if (subject === null || object === null) continue;
      if (relation === TRUST_VOUCH) {
        const trust = Math.min(1000, Math.max(0, Math.trunc(Number(object)) || 0));
        this.#vouches.set(id, { from: author, to: subject, trust, scope });
        if (this.#vouches.size > VOUCHES_MAX) {
          this.#vouches.delete(this.#vouches.keys().next().value!);
        }
        this.#tables.clear();
      } else if (isVerification(relation)) {
        const holds = relation === TRUST_HOLDS;
        const verdict = {
          rater: author,
          author: subject,
          claim: object,
          scope: baseScopeName(scope),
          holds,
          at,
        };
        const claim = this.#claims.get(object) ?? {
          said: undefined,
          verdicts: new Map<string, Evidence>(),
        };
        this.#claims.set(object, claim);
        this.#claimByVerdict.set(id, object);
        claim.verdicts.set(id, verdict);
        if (claim.said === undefined) unresolvedClaims.push(object);
        else this.#evaluateVerdict(id, verdict, claim);
      }
    }
    // Any changed entry may itself be a claim.
    for (const { id, author, scope } of engrams) this.#updateClaim(id, { author, scope });
    // Look up the claims that have their first verdict and were not in this batch.
    for (const id of unresolvedClaims) {
      if (this.#claims.get(id)?.said !== undefined) continue;
      const scope = this.#scopes.findByEntryId(id);
      const author = scope?.readAuthor(id) ?? null;
      this.#updateClaim(id, author === null ? null : { author, scope: scope!.name });
    }
  }

  /**
   * Records a claim's current author and scope (`entry` is null if the claim is deleted). If either
   * has changed, the claim's verdicts are evaluated again.
   */
  #updateClaim(id: string, entry: Pick<memory.EngramRecord, 'author' | 'scope'> | null): void {
    const claim = this.#claims.get(id);
    if (claim === undefined) return;
    const current =
      entry === null ? null : { author: entry.author, scope: baseScopeName(entry.scope) };
    if (
      claim.said?.author === current?.author &&
      claim.said?.scope === current?.scope &&
      claim.said !== undefined
    ) {
      return;
    }
    claim.said = current;
    for (const [verdict, evidence] of claim.verdicts) {
      this.#evaluateVerdict(verdict, evidence, claim);
    }
  }

  /**
   * Adds a verdict to the evidence if it matches its claim's author and scope, and removes it
   * otherwise.
   */
  #evaluateVerdict(id: string, verdict: Evidence, { said: current }: Claim): void {
    const { author, scope, claim } = verdict;
    const matchesNow = current?.author === author && current.scope === scope;
    // If the claim was deleted or has a new author, check who created it. An author must not escape
    // a verdict by withdrawing or rewriting the claim.
    const claimScope = matchesNow ? null : this.#scopes.findByEntryId(claim);
    const matchedOriginally =
      claimScope !== null &&
      baseScopeName(claimScope.name) === scope &&
      claimScope.wasCreatedBy(claim, author);
    if (matchesNow || matchedOriginally) this.#evidence.set(id, verdict);
    else this.#evidence.delete(id);
    this.#tables.clear();
  }

  /** Removes the verdict or vouch with this id, if there is one. */
  #removeEvidence(id: string): void {
    const claimId = this.#claimByVerdict.get(id);
    if (claimId !== undefined) {
      const { verdicts } = this.#claims.get(claimId)!;
      verdicts.delete(id);
      if (verdicts.size === 0) this.#claims.delete(claimId);
      this.#claimByVerdict.delete(id);
      this.#evidence.delete(id);
    }
    if (this.#vouches.delete(id) || claimId !== undefined) this.#tables.clear();
  }

  /**
   * Returns one reader's trust in each author, in thousandths. The key `*` has the default for all
   * other authors. Evidence in the scope of an end user or in a named collective counts only if
   * that scope is among `reached`.
   */
  tableFor(
    reader: string,
    now: Millis,
    reached: readonly string[] = [],
  ): Readonly<Record<string, number>> {
    const own = new Set(reached.filter((scope) => this.#isSeparate(scope)));
    const key = [reader, ...own].join(' ');
    const cached = this.#tables.get(key);
    if (cached !== undefined && now < cached.until) return cached.table;
    const { trust } = this.#config;
    const requester = parseRequester(reader, undefined, new Set());
    const readable = (scope: string): boolean => {
      if (this.#isSeparate(scope)) return own.has(scope);
      const members = scope.startsWith('collective/')
        ? this.#federations.members(scope.slice('collective/'.length))
        : null;
      return mayRead(requester, scope, { ...DEFAULT_SCOPE_SETTINGS, members });
    };
    const vouches = [...this.#vouches.values()].filter(
      ({ scope }) => !this.#isSeparate(scope) || own.has(scope),
    );
    const basis = { viewer: reader, vouches, evidence: this.#evidence, readable, now };
    const table = { ...trustTable(trust, basis) };
    // For the other members of the reader's federations, use the federation's trust rules. The
    // result is capped by the trust that the federation assigns to that member.
    for (const { trust: rules, members } of this.#federations.federationsFor(reader)) {
      const federationTable = trustTable(rules, basis);
      for (const { agent, trust: cap } of members) {
        if (agent !== reader) {
          table[agent] = Math.min(cap, federationTable[agent] ?? federationTable['*'] ?? 0);
        }
      }
    }
    const bucket = trust.model === 'reputation' ? trust.bucket : 86_400_000;
    if (this.#tables.size >= 1024) this.#tables.clear();
    this.#tables.set(key, { until: (Math.floor(now / bucket) + 1) * bucket, table });
    return table;
  }

  /** A federation's collective is not separate: its evidence counts for all its members. */
  #isSeparate(scope: string): boolean {
    if (!isNamedCollective(scope)) return isUserScope(scope);
    return this.#federations.members(scope.slice('collective/'.length)).length === 0;
  }
}
