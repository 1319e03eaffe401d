/**
 * Reads and stores policy files without interpreting them.
 *
 * Authors keep the sources in one folder: `*.cedar`, `schema.cedarschema`, guardrail packs
 * (`*.toml`, risk limits that become policy rules), `entities.json`, `reviewers.json`,
 * `tests/*.json` and `contracts/*.json`.
 *
 * Skein keeps the following in `.skein/policy`:
 *
 * - sets: each version of the policies, stored under its hash
 * - proposals: the reviewers' signatures so far for a set that does not yet have enough to be
 *   activated
 * - capabilities: signed grants of permission, which can be passed on in narrower form
 * - `decisions.jsonl`: a log of the policy gate's recent decisions
 */
import { createPublicKey, sign, verify } from 'node:crypto';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { decodeText } from '../../../core/kernel/decode-text.ts';
import { hex, SkeinError, StorageError } from '../../../core/kernel/index.ts';
import type { Action } from '../../../core/ports/index.ts';
import { KeysError } from '../../../core/ports/keys.ts';
import { syncPathSync, writeAtomicSync } from '../atomic-file.ts';
import { createStateDirectory } from '../state-directory.ts';
import { isSeedFile } from '../keys.ts';
import { openPersonalKey } from '../personal-key.ts';
import { lockFile } from '../file-lock.ts';
import { isFinderFile } from '../paths.ts';

/**
 * The format version of stored sets, proposals, capabilities and decisions. Data without a `format`
 * has version 1.
 */
const FORMAT = 1;
const FILE_BYTES_MAX = 4 << 20; // a larger policy file is a mistake or an attack
const FILES_MAX = 1_000;
// Each is verified when a policy gate opens, at about 50 us per delegation in its chain.
const CAPABILITIES_MAX = 10_000;
// A typical message needs about 500, and a task's text may need thousands.
const DECISION_CHARS_MAX = 65_536;
// About 20,000 decisions; beyond it, the older half is dropped.
const DECISIONS_BYTES_MAX = 16 << 20;

/**
 * Matches temporary files left by an interrupted rewrite of the decision log, in this release or an
 * earlier one.
 */
const DECISIONS_DRAFT = /^decisions\.jsonl\.(?:new|\d+\.part)$/;
const LOCK_MS = 30_000;
const DECISIONS_WAIT_MS = 20;
const ROUTINE_PER_SECOND_MAX = 64; // so that under load the log covers five minutes
// So that the log covers 16 s of large ones.
const ROUTINE_CHARS_PER_SECOND_MAX = 16 * DECISION_CHARS_MAX;
/**
 * Decisions not yet written, by log path. Module-level, because hosts in one process may share a
 * state directory.
 */
const unwrittenDecisions = new Map<string, string[]>();

/** Several files concatenated into one text. */
export interface CombinedSource {
  readonly text: string;
  /** Maps a line of the combined text to its source, such as `desk.cedar:3`. */
  readonly at: (line: number) => string;
}

export interface PolicySources {
  readonly cedar: CombinedSource;
  /** The `.cedar` files that contain only comments. */
  readonly empty: readonly string[];
  readonly schema: CombinedSource;
  readonly packs: readonly { readonly file: string; readonly toml: unknown }[];
  readonly entities: unknown;
  readonly reviewers: unknown;
  readonly cases: readonly { readonly file: string; readonly json: unknown }[];
  readonly contracts: readonly { readonly file: string; readonly json: unknown }[];
}

export type ReadSources =
  | { readonly ok: true; readonly sources: PolicySources }
  | { readonly ok: false; readonly problems: readonly string[] };

export async function readPolicySources(folder: string): Promise<ReadSources> {
  const problems: string[] = [];
  const text = (name: string): string => {
    try {
      const path = join(folder, name);
      if (statSync(path).size > FILE_BYTES_MAX) {
        throw new Error(`it is larger than ${FILE_BYTES_MAX} bytes`);
      }
      return decodeText(readFileSync(path), 'the file');
    } catch (error) {
      problems.push(`${name}: ${(error as Error).message}`);
      return '';
    }
  };
  const json = (name: string): unknown => {
    try {
      return JSON.parse(text(name));
    } catch (error) {
      if (!problems.some((each) => each.startsWith(`${name}:`))) {
        problems.push(`${name}: ${(error as Error).message}`);
      }
      return null;
    }
  };
  const names = listFolder(folder);
  if (names === null) return { ok: false, problems: [`directory ${folder} does not exist`] };
  if (names.length > FILES_MAX) {
    return { ok: false, problems: [`${names.length} files, at most ${FILES_MAX}`] };
  }
  const filesEndingIn = (end: string, from = names): readonly string[] =>
    from.filter((each) => each.endsWith(end));
  if (filesEndingIn('.cedar').length === 0) problems.push('no *.cedar file: write one');
  const cedar = combineFiles(filesEndingIn('.cedar'), text);
  const schema = combineFiles(filesEndingIn('.cedarschema'), text);
  if (schema.text === '') {
    problems.push('no *.cedarschema file: a schema is required to validate the policies');
  }
  const packs = [];
  for (const file of filesEndingIn('.toml')) {
    packs.push({ file, toml: await parseToml(file, text(file), problems) });
  }
  const readJsonFolder = (inner: string): PolicySources['cases'] =>
    filesEndingIn('.json', listFolder(join(folder, inner)) ?? []).map((file) => ({
      file,
      json: json(`${inner}/${file}`),
    }));
  const cases = readJsonFolder('tests');
  const contracts = readJsonFolder('contracts');
  const entities = names.includes('entities.json') ? json('entities.json') : [];
  const reviewers = names.includes('reviewers.json') ? json('reviewers.json') : [];
  if (problems.length > 0) return { ok: false, problems };
  const empty = filesEndingIn('.cedar').filter(
    (name) =>
      text(name)
        .replaceAll(/\/\/.*/g, '')
        .trim() === '',
  );
  return {
    ok: true,
    sources: { cedar, empty, schema, packs, entities, reviewers, cases, contracts },
  };
}

function combineFiles(names: readonly string[], text: (name: string) => string): CombinedSource {
  const lines = names.map((name) => text(name).split('\n'));
  const places = lines.flatMap((each, i) => each.map((_, line) => `${names[i]}:${line + 1}`));
  return { text: lines.flat().join('\n'), at: (line) => places[line - 1] ?? `line ${line}` };
}

function listFolder(folder: string): readonly string[] | null {
  return existsSync(folder)
    ? readdirSync(folder)
        .filter((name) => !isFinderFile(name))
        .toSorted()
    : null;
}

/**
 * Parses a guardrail pack. TOML dates become `YYYY-MM-DD` strings, because packs do not use times
 * of day.
 */
async function parseToml(file: string, text: string, problems: string[]): Promise<unknown> {
  const { parse, TomlDate, TomlError } = await import('smol-toml');
  const plain = (value: unknown): unknown => {
    if (value instanceof TomlDate) return value.toISOString().slice(0, 10);
    if (Array.isArray(value)) return value.map(plain);
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, plain(each)]));
  };
  try {
    return plain(parse(text));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    problems.push(`${file}:${error.line}:${error.column}: ${error.message.split('\n')[0]}`);
    return {};
  }
}

/** A stored policy file has a format that this version cannot read. */
export class NewerPolicyFormatError extends SkeinError {
  constructor(path: string, format: number) {
    super(
      'newer-format',
      `${path} was written by a newer Skein (format ${format}; this one reads ${FORMAT}): upgrade Skein`,
    );
  }
}

/**
 * The subfolders whose files can be copied to another state directory, with the methods `shared`
 * and `putShared`.
 */
const SHARED_FOLDERS = ['sets', 'proposals', 'capabilities'];
const isShared = (name: string): boolean =>
  SHARED_FOLDERS.includes(/^(\w+)\/[\w-]+\.json$/.exec(name)?.[1] ?? '');

const toVersionedJson = (value: unknown): string =>
  JSON.stringify({ format: FORMAT, ...(value as object) });

function readVersioned(text: string, path: string): unknown {
  const { format = 1, ...value } = JSON.parse(text) as { readonly format?: number };
  if (format > FORMAT) throw new NewerPolicyFormatError(path, format);
  return value;
}

/**
 * The `policy` folder of a state directory. Sets and proposals are opaque JSON here. Which set is
 * active is recorded elsewhere, in the policy ledger.
 */
export class PolicyFiles {
  readonly home: string;
  readonly #folder: string;
  readonly #decisionsPath: string;
  readonly #recordsDecisions: boolean;
  #routine = { second: 0, count: 0, chars: 0 };

  /**
   * `home` is the state directory. Pass false for `recordsDecisions` if the inputs of decisions are
   * secret.
   */
  constructor(home: string, recordsDecisions = true) {
    this.home = home;
    this.#recordsDecisions = recordsDecisions;
    this.#folder = join(home, 'policy');
    this.#decisionsPath = join(this.#folder, 'decisions.jsonl');
  }

  /** Returns the policy set with this hash, or null if it is not stored. */
  set(hash: string): unknown {
    const path = join(this.#folder, 'sets', `${hash}.json`);
    return /^[0-9a-f]{64}$/.test(hash) && existsSync(path)
      ? readVersioned(readFileSync(path, 'utf8'), path)
      : null;
  }

  /** Stores a set under its content hash, so an existing set never changes. */
  putSet(hash: string, set: unknown): void {
    this.#write(join('sets', `${hash}.json`), toVersionedJson(set));
  }

  /**
   * Saves a contract that a host wants to send but that has not been reviewed. Returns the file's
   * path, for the reviewers.
   */
  putUnreviewed(type: string, contract: unknown): string {
    const name = join('unreviewed', `${type}.json`);
    this.#write(name, `${JSON.stringify(contract, null, 2)}\n`);
    return join(this.#folder, name);
  }

  proposal(hash: string): unknown {
    const path = join(this.#folder, 'proposals', `${hash}.json`);
    return existsSync(path) ? readVersioned(readFileSync(path, 'utf8'), path) : null;
  }

  putProposal(hash: string, proposal: unknown): void {
    this.#write(join('proposals', `${hash}.json`), toVersionedJson(proposal));
  }

  /**
   * Returns the stored capabilities. Skipping unreadable ones is safe, because a missing capability
   * grants nothing.
   */
  capabilities(): readonly unknown[] {
    const folder = join(this.#folder, 'capabilities');
    if (!existsSync(folder)) return [];
    const names = readdirSync(folder).filter((name) => name.endsWith('.json'));
    if (names.length > CAPABILITIES_MAX) {
      process.emitWarning(
        `only ${CAPABILITIES_MAX} of the ${names.length} capabilities in ${folder} apply: delete expired ones`,
      );
    }
    return names.slice(0, CAPABILITIES_MAX).flatMap((name) => {
      try {
        return [readVersioned(readFileSync(join(folder, name), 'utf8'), join(folder, name))];
      } catch (error) {
        if (error instanceof NewerPolicyFormatError) {
          process.emitWarning(`a capability is ignored: ${error.message}`);
        }
        return [];
      }
    });
  }

  putCapability(id: string, capability: unknown): void {
    this.#write(join('capabilities', `${id}.json`), toVersionedJson(capability));
  }

  /**
   * Returns the text of every stored set, proposal and capability, by names such as
   * `sets/<hash>.json`.
   */
  shared(): Map<string, string> {
    const names = SHARED_FOLDERS.flatMap((kind) =>
      (listFolder(join(this.#folder, kind)) ?? []).map((file) => `${kind}/${file}`),
    );
    return new Map(
      names.filter(isShared).map((name) => [name, readFileSync(join(this.#folder, name), 'utf8')]),
    );
  }

  /** Stores one of the files that `shared` returned for a different state directory. */
  putShared(name: string, text: string): void {
    if (!isShared(name)) {
      throw new SkeinError('invalid-data', `"${name}" is not the name of a stored policy file`);
    }
    this.#write(name, text);
  }

  /** The number of recorded decisions. */
  get decided(): number {
    return this.#lines('decisions.jsonl').length;
  }

  /**
   * Returns the newest `max` decisions, oldest first. If `upTo` is given, only the first `upTo`
   * lines of the log are considered. A line that a crash truncated is skipped.
   */
  decisions(max: number, upTo?: number): readonly unknown[] {
    return this.#lines('decisions.jsonl')
      .slice(0, upTo)
      .slice(-max)
      .flatMap((line) => {
        try {
          return [readVersioned(line, this.#decisionsPath)];
        } catch (error) {
          if (error instanceof NewerPolicyFormatError) throw error;
          return [];
        }
      });
  }

  /**
   * Records a decision so that it can be replayed against other policies. An oversized decision is
   * skipped, since a truncated one could not be replayed.
   *
   * Writes are batched for 20 ms, because waiting for each write would slow an effect by half. If a
   * crash loses a batch, the ledger still has those decisions.
   *
   * Decisions marked `isRoutine` are only sampled, so that a flood of them cannot push the other
   * decisions out of the log.
   */
  recordDecision(decision: unknown, isRoutine = false): void {
    const second = Math.floor(Date.now() / 1000);
    if (second !== this.#routine.second) this.#routine = { second, count: 0, chars: 0 };
    const isFlood =
      this.#routine.count >= ROUTINE_PER_SECOND_MAX ||
      this.#routine.chars >= ROUTINE_CHARS_PER_SECOND_MAX;
    if (!this.#recordsDecisions || (isRoutine && isFlood)) return;
    const line = toVersionedJson(decision);
    if (line.length > DECISION_CHARS_MAX) return;
    if (isRoutine) {
      this.#routine.count += 1;
      this.#routine.chars += line.length;
    }

    const lines = unwrittenDecisions.get(this.#decisionsPath);
    if (lines !== undefined) return void lines.push(line);
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    unwrittenDecisions.set(this.#decisionsPath, [line]);
    setTimeout(() => {
      try {
        this.#writeDecisions();
      } catch {
        // Probably a full disk, which the next commit reports. No guarantee depends on this log.
      }
    }, DECISIONS_WAIT_MS);
  }

  /**
   * Removes the recorded decisions about a run's work (actions named `work.*`), because they
   * contain the run's tasks and replies.
   */
  forgetDecisions(run: string): void {
    // Cannot match inside a JSON string, where quotes are escaped.
    const runField = `"run":${JSON.stringify(run)}`;
    this.removeDecisions((line) => line.includes('"name":"work.') && line.includes(runField));
  }

  /** Removes the decisions that the predicate selects. It receives each one as JSON text. */
  removeDecisions(isChosen: (line: string) => boolean): void {
    this.#writeDecisions();
    this.#rewriteDecisions(isChosen);
  }

  /**
   * Removes decisions older than `before`, because their inputs contain messages. Decisions about a
   * run's work are kept until the run is removed. If `host` is given, other hosts' decisions are
   * kept too.
   */
  expireDecisions(before: number, host?: string): void {
    this.removeDecisions(
      (line) =>
        !(line.includes('"name":"work.') && line.includes('"run":')) &&
        isExpired(line, before, host),
    );
  }

  #writeDecisions(): void {
    const path = this.#decisionsPath;
    const added = unwrittenDecisions.get(path);
    unwrittenDecisions.delete(path);
    // A temporary state directory is removed with its host.
    if (added === undefined || !existsSync(this.#folder)) return;
    if (existsSync(path) && statSync(path).size > DECISIONS_BYTES_MAX) {
      this.#rewriteDecisions((_, share) => share < 0.5);
    }
    appendFileSync(path, `${added.join('\n')}\n`, { mode: 0o600 });
  }

  /**
   * Rewrites the log without the lines that `isRemoved` selects. `shareBefore` is the fraction of
   * the file that precedes the line.
   *
   * The rewrite holds a lock. Otherwise a process that read the log before an erasure could write
   * the erased lines back.
   */
  #rewriteDecisions(isRemoved: (line: string, shareBefore: number) => boolean): void {
    if (!existsSync(this.#folder)) return;
    const path = this.#decisionsPath;
    const lock = lockFile(join(this.#folder, 'decisions.lock'), LOCK_MS);
    if (lock === null) {
      throw new StorageError(
        `cannot lock ${path}: another process is rewriting it, or its directory is read-only`,
      );
    }
    try {
      for (const name of readdirSync(this.#folder)) {
        if (DECISIONS_DRAFT.test(name)) rmSync(join(this.#folder, name));
      }
      const log = existsSync(path) ? readFileSync(path) : Buffer.alloc(0);
      let keptBytes = 0;
      for (let from = 0, to = 0; from < log.length; from = to) {
        to = log.indexOf('\n', from) + 1 || log.length;
        if (!isRemoved(log.toString('utf8', from, to), from / log.length)) {
          keptBytes += log.copy(log, keptBytes, from, to);
        }
      }
      if (keptBytes === log.length) return;
      writeAtomicSync(path, log.subarray(0, keptBytes), {
        flush: true,
        mode: 0o600,
        temporary: `${path}.new`,
      });
      syncPathSync(this.#folder);
    } finally {
      lock.close();
    }
  }

  #lines(name: string): readonly string[] {
    this.#writeDecisions();
    const path = join(this.#folder, name);
    return existsSync(path)
      ? readFileSync(path, 'utf8')
          .split('\n')
          .filter((line) => line !== '')
      : [];
  }

  /** Writes a file atomically. */
  #write(name: string, text: string): void {
    const path = join(this.#folder, name);
    createStateDirectory(this.home);
    mkdirSync(dirname(path), { recursive: true });
    writeAtomicSync(path, text, {
      flush: true,
      mode: 0o600,
      temporary: `${path}.${process.pid}.part`,
    });
  }
}

/** A reviewer's key: an Ed25519 key in PEM, as `openssl genpkey -algorithm ed25519` writes it. */
export interface ReviewerKey {
  /** The public key in hex. */
  readonly publicKey: string;
  sign(bytes: Uint8Array): string;
}

/**
 * Returns the public key in hex from a seed file, or a PEM file with a public or private Ed25519
 * key, or null if it has none.
 */
export function readPublicKey(path: string): string | null {
  try {
    const content = readFileSync(path);
    const key = createPublicKey(isSeedFile(content) ? openPersonalKey(path) : content);
    if (key.asymmetricKeyType !== 'ed25519') return null;
    return hex(key.export({ type: 'spki', format: 'der' }).subarray(SPKI_PREFIX.length));
  } catch {
    return null;
  }
}

// The DER prefix of a raw public key (RFC 8410).
const SPKI_PREFIX = Buffer.from('302a300506032b6570032100', 'hex');

/** Returns the key, or a message that explains why it cannot be read. */
export function readReviewerKey(path: string): ReviewerKey | string {
  try {
    const key = openPersonalKey(path);
    const publicKey = createPublicKey(key)
      .export({ type: 'spki', format: 'der' })
      .subarray(SPKI_PREFIX.length);
    return { publicKey: hex(publicKey), sign: (bytes) => hex(sign(null, bytes, key)) };
  } catch (error) {
    if (!(error instanceof KeysError)) throw error;
    return error.message;
  }
}

/** Verifies a reviewer's Ed25519 signature. Never throws. */
export function verifyReview(
  publicKey: Uint8Array,
  bytes: Uint8Array,
  signature: Uint8Array,
): boolean {
  if (publicKey.length !== 32 || signature.length !== 64) return false;
  try {
    const key = createPublicKey({
      key: Buffer.concat([SPKI_PREFIX, publicKey]),
      format: 'der',
      type: 'spki',
    });
    return verify(null, bytes, key, signature);
  } catch {
    return false;
  }
}

/**
 * Whether a logged decision is older than `before` and, if `host` is given, belongs to that host.
 * Some decisions name no host, or only the host of a memory. No retention setting would ever cover
 * those, so they count as belonging to every host.
 */
function isExpired(line: string, before: number, host: string | undefined): boolean {
  try {
    const {
      at = Infinity,
      principal = '',
      resource = '',
    } = (JSON.parse(line) as { readonly action?: Partial<Action> }).action ?? {};
    const hosts = [principal, resource].flatMap(
      (address) => /^host:(?!memory\/)[^/]+\/([^/]+)/.exec(address)?.[1] ?? [],
    );
    return at < before && (host === undefined || hosts.length === 0 || hosts.includes(host));
  } catch {
    return true; // truncated by a crash
  }
}
