/**
 * Masks the secrets that a run passes to its programs as environment variables, in everything that
 * its activities return and store.
 */
import type { work } from '../contracts/index.ts';
import { settingNames } from '../agents/io/agent-variables.ts';
import { presetForAgent } from '../agents/io/presets/preset-table.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import type { ActivityFunction, Exec } from '../../../runtime/embedded/index.ts';
import { type Secret, secretsIn } from '../../../runtime/embedded/secrets/classify.ts';
import { masked, maskedExec, maskedValue } from '../../../runtime/embedded/secrets/masked-io.ts';
import { Masker } from '../../../runtime/embedded/secrets/masker.ts';
import { withSecretRejection } from './io/secret-changes.ts';
import type { WorkTable, WorkTableOptions } from '../activity-options.ts';
import { type BaseCommit, isPlainWord, withoutPublicWords } from './public-passwords.ts';

/**
 * Variables that package managers receive even if the user does not list them. Their URLs may
 * contain a password.
 */
const NETWORK_SETTING =
  /^(?:(?:https?|all)_proxy|(?:npm_config|yarn|go|pip|uv|cargo).*(?:proxy|registry|index(?:_url)?|find_links))$/i;

export class PassedSecrets {
  readonly #names = new Set<string>();
  readonly #env: Readonly<Record<string, string | undefined>>;
  /** Null while there is no secret, in which case activities run unwrapped. */
  #masker: Masker | null = null;
  #secrets: readonly Secret[] = [];
  /** The search of the base commit for the current `#secrets`, once it has started. */
  #search: Promise<void> | null = null;

  constructor(
    passEnv: readonly string[],
    agents: readonly work.AgentSpec[],
    env: Readonly<Record<string, string | undefined>> = process.env,
  ) {
    this.#env = env;
    this.#include([...passEnv, ...Object.keys(env).filter((name) => NETWORK_SETTING.test(name))]);
    for (const agent of agents) this.#includeAgent(agent);
  }

  mask(text: string): string {
    return this.#masker?.text(text) ?? text;
  }

  /** Masks the output of the programs that `exec` starts. */
  maskOutput(exec: Exec): Exec {
    return this.#masker === null ? exec : maskedExec(exec, this.#masker);
  }

  /**
   * Stops treating the plain words of this commit as secrets. Only the first commit is searched.
   */
  async excuseWordsOf(commit: BaseCommit): Promise<void> {
    const secrets = this.#secrets;
    if (!secrets.some(isPlainWord)) return;
    await (this.#search ??= withoutPublicWords(secrets, this.#env, { exec: direct }, commit).then(
      (kept) => {
        if (this.#secrets === secrets) this.#setMasker(kept);
      },
      // The words stay secrets until a later search succeeds. A worker, for example, may not have
      // the commit yet.
      () => void (this.#search = null),
    ));
    if (this.#secrets !== secrets) await this.excuseWordsOf(commit);
  }

  /**
   * Wraps a run's activities (`table`) so that secrets are masked in their results, and makes
   * `work.take` reject a change that adds a secret. `hasSecretFiles` is true if agents are given
   * git-ignored files of the user. Screening reports such a file as a secret if a change adds it,
   * so the rejection is then needed even if no variable has a secret.
   */
  guard(table: WorkTable, hasSecretFiles = false, plan?: WorkTableOptions['plan']): WorkTable {
    const readBase = async (payload: unknown): Promise<void> => {
      if (!this.#secrets.some(isPlainWord)) return;
      const { repository, base = plan?.().base } = payload as Partial<BaseCommit>;
      if (repository !== undefined && typeof base === 'string') {
        await this.excuseWordsOf({ repository, base });
      }
    };
    const guarded =
      <P, R>(activity: ActivityFunction<P, R>): ActivityFunction<P, R> =>
      async (payload, io) => {
        await readBase(payload);
        const masker = this.#masker;
        if (masker === null) return activity(payload, io);
        return masked(activity, masker)(payload, io).then((result) => maskedValue(result, masker));
      };
    const all = Object.entries(table).map(([name, activity]) => [
      name,
      guarded(activity as ActivityFunction<unknown, unknown>),
    ]);
    const { 'work.workspace': workspace, 'work.take': take } = table;
    return {
      ...(Object.fromEntries(all) as WorkTable),
      // Mask the activity's I/O but not its result, because the result is a path that later
      // activities open.
      'work.workspace': async (payload, io) => {
        await readBase(payload);
        return (this.#masker === null ? workspace : masked(workspace, this.#masker))(payload, io);
      },
      'work.agent': (payload, io) => {
        // A worker on another machine first learns the agent's variables here.
        this.#includeAgent(payload.agent);
        return guarded(table['work.agent'])(payload, io);
      },
      'work.take': guarded((payload, io) => {
        const masker = this.#masker ?? (hasSecretFiles ? new Masker([]) : null);
        return (masker === null ? take : withSecretRejection(take, masker))(payload, io);
      }),
    };
  }

  #includeAgent(agent: work.AgentSpec): void {
    this.#include([...agent.passEnv, ...settingNames(presetForAgent(agent), this.#env)]);
  }

  /**
   * Adds environment variables to watch, and rebuilds the masker from those of their values that
   * are secrets.
   */
  #include(names: readonly string[]): void {
    if (names.every((name) => this.#names.has(name))) return;
    for (const name of names) this.#names.add(name);
    this.#secrets = secretsIn(this.#names, this.#env);
    this.#search = null;
    this.#setMasker(this.#secrets);
  }

  #setMasker(secrets: readonly Secret[]): void {
    this.#masker = secrets.length === 0 ? null : new Masker(secrets);
  }
}
