/**
 * The evidence about who can be believed, as it stands in memories: claims that were checked, and whom somebody vouches for. A verdict
 * counts where its claim is known, stands or stood in the same scope, and is by whom it is about: else anybody could make up what others said.
 */
import type { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import { LargeMap } from '../../../core/structures/index.ts';
import { type Evidence, Reputation, trustTable, type Vouch } from '../trust/index.ts';
import { ALONE, mayRead, speakerOf, wholeOf } from './access.ts';
import type { MemoryConfig } from './config.ts';
import { isVerdict, TRUST_HOLDS, TRUST_VOUCH } from './engrams.ts';
import type { EngramScope } from './engram-scope.ts';
import type { Federations } from './federations.ts';
import type { Part } from './part.ts';

const VOUCHES_MAX = 10_000; // followed in a millisecond

/** Where memories are found by their ids. */
interface Engrams {
  of(id: string): Pick<EngramScope, 'name' | 'authorOf' | 'wasSaidBy'> | null;
}

interface Claim {
  /** Whose it is, and where; null: it is not here, or not any more; undefined: nobody looked yet. */
  said: Pick<Evidence, 'author' | 'scope'> | null | undefined;
  readonly verdicts: Map<string, Evidence>;
}

export class TrustBook implements Part {
  readonly name = 'trust';
  readonly handles: readonly [] = [];
  readonly #config: Pick<MemoryConfig, 'trust'>;
  readonly #federations: Pick<Federations, 'of' | 'members'>;
  readonly #scopes: Engrams;
  readonly #evidence: Reputation = new Reputation();
  /** What somebody judged, whether or not that counts. */
  readonly #claims: LargeMap<string, Claim> = new LargeMap();
  /** By verdict: the claim. */
  readonly #judged: LargeMap<string, string> = new LargeMap();
  readonly #vouches: Map<string, Vouch> = new Map();
  /** One reader's table, until evidence changes or a bucket of time ends. */
  readonly #tables: Map<string, { readonly until: Millis; readonly table: Readonly<Record<string, number>> }> = new Map();

  constructor(config: Pick<MemoryConfig, 'trust'>, federations: Pick<Federations, 'of' | 'members'>, scopes: Engrams) {
    this.#config = config;
    this.#federations = federations;
    this.#scopes = scopes;
  }

  changed({ engrams, gone }: { readonly engrams: readonly memory.EngramRecord[]; readonly gone: readonly string[] }): void {
    const unseen: string[] = [];
    for (const id of gone) {
      this.#drop(id);
      this.#said(id, null);
    }
    for (const { id, scope, subject, relation, object, author, changed: at } of engrams) {
      if (scope.startsWith('control/')) this.#tables.clear();
      this.#drop(id);
      if (subject === null || object === null) continue; // put away they count all the same: anybody may do that
      if (relation === TRUST_VOUCH) {
        const trust = Math.min(1000, Math.max(0, Math.trunc(Number(object)) || 0));
        this.#vouches.set(id, { from: author, to: subject, trust });
        if (this.#vouches.size > VOUCHES_MAX) this.#vouches.delete(this.#vouches.keys().next().value!);
        this.#tables.clear();
      } else if (isVerdict(relation)) {
        const holds = relation === TRUST_HOLDS;
        const verdict = { rater: author, author: subject, claim: object, scope: wholeOf(scope), holds, at };
        const claim = this.#claims.get(object) ?? { said: undefined, verdicts: new Map<string, Evidence>() };
        this.#claims.set(object, claim);
        this.#judged.set(id, object);
        claim.verdicts.set(id, verdict);
        if (claim.said === undefined) unseen.push(object);
        else this.#weigh(id, verdict, claim);
      }
    }
    for (const { id, author, scope } of engrams) this.#said(id, { author, scope });
    for (const id of unseen) {
      if (this.#claims.get(id)?.said !== undefined) continue;
      const scope = this.#scopes.of(id);
      const author = scope?.authorOf(id) ?? null;
      this.#said(id, author === null ? null : { author, scope: scope!.name });
    }
  }

  /** A claim that came, went, or is somebody else's now. */
  #said(id: string, engram: Pick<memory.EngramRecord, 'author' | 'scope'> | null): void {
    const claim = this.#claims.get(id);
    if (claim === undefined) return;
    const said = engram === null ? null : { author: engram.author, scope: wholeOf(engram.scope) };
    if (claim.said?.author === said?.author && claim.said?.scope === said?.scope && claim.said !== undefined) return;
    claim.said = said;
    for (const [verdict, evidence] of claim.verdicts) this.#weigh(verdict, evidence, claim);
  }

  #weigh(id: string, verdict: Evidence, { said }: Claim): void {
    const { author, scope, claim } = verdict;
    const stands = said?.author === author && said.scope === scope;
    // Who takes back what did not hold does not take back that he said it, nor does who says it better in its place.
    const home = stands ? null : this.#scopes.of(claim);
    const stood = home !== null && wholeOf(home.name) === scope && home.wasSaidBy(claim, author);
    if (stands || stood) this.#evidence.set(id, verdict);
    else this.#evidence.delete(id);
    this.#tables.clear();
  }

  #drop(id: string): void {
    const about = this.#judged.get(id);
    if (about !== undefined) {
      const { verdicts } = this.#claims.get(about)!;
      verdicts.delete(id);
      if (verdicts.size === 0) this.#claims.delete(about);
      this.#judged.delete(id);
      this.#evidence.delete(id);
    }
    if (this.#vouches.delete(id) || about !== undefined) this.#tables.clear();
  }

  /** Trust of one reader in authors, in thousandths; `*` for everybody else. */
  table(viewer: string, now: Millis): Readonly<Record<string, number>> {
    const known = this.#tables.get(viewer);
    if (known !== undefined && now < known.until) return known.table;
    const { trust } = this.#config;
    const speaker = speakerOf(viewer, undefined, new Set());
    const readable = (scope: string): boolean => {
      const members = scope.startsWith('collective/') ? this.#federations.members(scope.slice('collective/'.length)) : null;
      return mayRead(speaker, scope, { ...ALONE, members });
    };
    const basis = { viewer, vouches: [...this.#vouches.values()], evidence: this.#evidence, readable, now };
    const table = { ...trustTable(trust, basis) };
    // Among members the rules of their federation count, and what it says of each.
    for (const { trust: rules, members } of this.#federations.of(viewer)) {
      const among = trustTable(rules, basis);
      for (const { agent, trust: most } of members) {
        if (agent !== viewer) table[agent] = Math.min(most, among[agent] ?? among['*'] ?? 0);
      }
    }
    const bucket = trust.model === 'reputation' ? trust.bucket : 86_400_000;
    if (this.#tables.size >= 1024) this.#tables.clear();
    this.#tables.set(viewer, { until: (Math.floor(now / bucket) + 1) * bucket, table });
    return table;
  }
}
