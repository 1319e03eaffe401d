/**
 * Follows the `skein.yaml` of the base branch for `skein watch`. The file in the service's clone,
 * as it was at the start, is what the operator has accepted. If they have edited it, it is the only
 * source.
 */
import { once } from 'node:events';
import { canonicalJson, sha256Hex } from '../../core/kernel/index.ts';
import { parseSkeinText, type SkeinFile } from '../../features/runs/config/index.ts';
import { asUser } from '../../features/runs/index.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { Remote, type Tip } from '../coding/remote.ts';
import { changedKeys, withinAccepted } from './accepted-settings.ts';
import { ticketBranch } from './observation.ts';
import type { SettingsSource, WatchSettings } from './settings.ts';
import type { WatchSources } from './sources.ts';

const FILE = 'skein.yaml';
const FETCH_MS_MAX = 30 * 60_000;
const PATIENCE_MS = 30_000;
/** How far back a service that starts with an invalid file looks for the team's last valid one. */
const VERSIONS_TRIED = 20;

export interface BaseSettingsOptions {
  readonly repository: string;
  readonly sources: Pick<WatchSources, 'base' | 'remote' | 'forge'>;
  /** This repository's share of the default daily budget. */
  readonly dailyDefaultUsd: number;
  readonly accepted: SkeinFile;
  /** Lays the flags over a file. Throws `ProblemError` if no ticket could run with the result. */
  readonly resolve: (file: SkeinFile, base?: Tip) => Promise<WatchSettings>;
  readonly log: (level: 'info' | 'warn', detail: string) => void;
}

export class BaseSettings implements SettingsSource {
  current: WatchSettings;
  readonly #options: BaseSettingsOptions & { readonly remote: Remote; readonly base: string };
  #origin: 'local' | 'base' | undefined;
  /** The commit that was read last, and its file. */
  #read: { readonly commit: string; readonly text: string | null } | undefined;
  #applied: SkeinFile | undefined;
  #reading: Promise<unknown> = Promise.resolve();
  #next: Promise<WatchSettings> | undefined;

  /**
   * Throws `ProblemError` for unusable local settings. If the remote is down, tickets wait until
   * the base has been read.
   */
  static async open(options: BaseSettingsOptions): Promise<BaseSettings> {
    const settings = new BaseSettings(options, await options.resolve(options.accepted));
    if (
      (await settings.#git(
        'status',
        '--porcelain',
        '--ignored',
        '--untracked-files=all',
        '--',
        FILE,
      )) !== ''
    ) {
      settings.#useLocalFile('is untracked or has uncommitted changes');
    }
    await settings.latest().catch((error: unknown) => {
      if (error instanceof ProblemError) throw error;
    });
    return settings;
  }

  private constructor(options: BaseSettingsOptions, local: WatchSettings) {
    const { repository, sources } = options;
    const remote = new Remote(repository, {
      ...sources,
      gitEnvironment: async () => sources.forge?.gitEnvironment() ?? {},
    });
    this.#options = { ...options, remote, base: sources.base };
    this.current = local;
  }

  /**
   * Callers share a read only if it has not begun, so each sees what was merged before it asked.
   */
  refresh(): Promise<WatchSettings> {
    this.#next ??= this.#reading.then(async () => {
      this.#next = undefined;
      if (this.#origin !== 'local') await this.#follow();
      return this.current;
    });
    this.#reading = this.#next.catch(() => {});
    return this.#next;
  }

  async latest(): Promise<WatchSettings> {
    const timeout = once(AbortSignal.timeout(PATIENCE_MS), 'abort').then(() => {
      throw new Error(`git has not fetched ${FILE} of ${this.#options.base} yet`);
    });
    return Promise.race([this.refresh(), timeout]).catch((error: unknown) => {
      if (this.#read === undefined) throw error;
      return this.current;
    });
  }

  async #follow(): Promise<void> {
    const { remote, base, log } = this.#options;
    const commit = await remote.pushed(base, AbortSignal.timeout(FETCH_MS_MAX), this.#read?.commit);
    // A missing base is reported by the tickets that need it.
    if (commit === null || commit === this.#read?.commit) return;
    const text = await this.#textAt(commit);
    if (this.#origin === undefined) {
      const own = await this.#textAt('HEAD');
      if (own !== text || base.startsWith(ticketBranch(''))) await this.#refuseTicketBranch(commit);
      const forkPoint = await remote.mergeBase('HEAD', commit);
      if (own === null) return this.#useLocalFile('is a link to a file outside the repository');
      if (own !== text && forkPoint !== null && own !== (await this.#textAt(forkPoint))) {
        return this.#useLocalFile(`has commits that ${base} lacks`);
      }
      this.#origin = 'base';
      log('info', `settings come from ${FILE} on ${base}, and follow its changes`);
    }
    const before = this.current.turn.error;
    const error =
      text === this.#read?.text && before === undefined ? null : await this.#apply(commit, text);
    if (error !== null) {
      if (this.#applied === undefined) await this.#applyLastValid(commit);
      this.current = { ...this.current, turn: { ...this.current.turn, error } };
      if (error !== before) {
        log(
          'warn',
          `new work and merges are paused until ${FILE} on ${base} is corrected: ${error}`,
        );
      }
    } else if (before !== undefined) {
      log('info', `${FILE} on ${base} is valid again, and work continues`);
    }
    this.#read = { commit, text };
  }

  /** Returns why the file cannot be used, or null. */
  async #apply(commit: string, text: string | null): Promise<string | null> {
    const { accepted, resolve, base, log, repository, remote } = this.#options;
    if (text === null) return `${base} has no ${FILE}`;
    try {
      const proposed = unwrap(await parseSkeinText(text));
      const file = withinAccepted(proposed, accepted, this.#options.dailyDefaultUsd);
      const changed = changedKeys(this.#applied ?? accepted, file);
      const isKnown = changed.length === 0 && this.current.turn.error === undefined;
      this.current = withVersions(
        isKnown ? this.current : await resolve(file, { commit, branch: base }),
        file,
      );
      this.#applied = file;
      const where = `${FILE} on ${base} at ${commit.slice(0, 9)}`;
      if (changed.length > 0) {
        log('info', `${where} applies from the next round: ${changed.join(', ')}`);
      }
      const waiting = changedKeys(file, proposed);
      const remedy = `To accept that, ${remote.isLocal ? `check out ${base}` : 'run git pull'} in ${repository} and restart the service`;
      if (waiting.length > 0) {
        log('warn', `${where} waits for the operator: ${waiting.join(', ')}. ${remedy}`);
      }
      return null;
    } catch (error) {
      if (!(error instanceof ProblemError)) throw error;
      return [error.problem.what, ...error.problem.details].join('; ');
    }
  }

  /** The local file may be old, and its `people` would stop the tickets of newer colleagues. */
  async #applyLastValid(commit: string): Promise<void> {
    const versions = await this.#git(
      'rev-list',
      '--first-parent',
      '--skip=1',
      `-${VERSIONS_TRIED}`,
      commit,
      '--',
      FILE,
    );
    for (const version of versions.match(/\w+/g) ?? []) {
      if ((await this.#apply(version, await this.#textAt(version))) === null) return;
    }
  }

  #useLocalFile(reason: string): void {
    const { log, base } = this.#options;
    this.#origin = 'local';
    log(
      'info',
      `settings come from the local ${FILE}, which ${reason}; changes on ${base} do not apply`,
    );
  }

  async #refuseTicketBranch(baseHead: string): Promise<void> {
    const { remote, base } = this.#options;
    const prefix = ticketBranch('');
    const edit = (await this.#git('rev-list', '-1', 'HEAD', '--', FILE)).trim();
    if (edit === '' || (!base.startsWith(prefix) && (await remote.contains(baseHead, edit)))) {
      return;
    }
    const refs = [`refs/heads/${prefix}*`, `refs/remotes/*/${prefix}*`];
    const branch = await this.#git(
      'for-each-ref',
      '--count=1',
      '--format=%(refname:short)',
      '--contains',
      edit,
      ...refs,
    );
    if (branch !== '') {
      throw new ProblemError({
        kind: 'policy',
        what: `the ${FILE} that is checked out comes from ${branch.trim()}`,
        next: 'check out the base branch',
      });
    }
  }

  async #textAt(commit: string): Promise<string | null> {
    const output = await this.#run(
      ['cat-file', '--batch=%(objecttype)', '--follow-symlinks'],
      `${commit}:${FILE}\n`,
    );
    return output.startsWith('blob\n') ? output.slice('blob\n'.length, -1) : null;
  }

  #git(...args: readonly string[]): Promise<string> {
    return this.#run(args);
  }

  async #run(args: readonly string[], stdin?: string): Promise<string> {
    const { exitCode, stdout, stderr } = await asUser(
      this.#options.repository,
      ['git', '--no-optional-locks', ...args],
      stdin,
    );
    if (exitCode !== 0) {
      throw new Error(
        `git ${args[0]} failed in ${this.#options.repository}: ${stderr.toString().trim()}`,
      );
    }
    return stdout.toString();
  }
}

/** A run keeps the settings that it started with, except for those that the fleet applies. */
function withVersions(
  settings: WatchSettings,
  { watch: _watch, limits = {}, ...file }: SkeinFile,
): WatchSettings {
  const { cost: _cost, 'cost-day': _day, agents: _agents, ...runLimits } = limits;
  const hash = (value: unknown): string => sha256Hex(canonicalJson(value)).slice(0, 16);
  const checks = hash([
    file.checks ?? null,
    file.setup ?? null,
    file.regenerate ?? null,
    ...(file.jobs ? [file.jobs] : []),
  ]);
  const versions = { all: hash([file, runLimits]), checks };
  return { ...settings, turn: { ...settings.turn, checks }, run: { ...settings.run, versions } };
}
