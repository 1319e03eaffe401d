/**
 * Keeps a change from the author who may correct or revise its reproduction. By then the change is
 * among the repository's git objects, so that author's workspace gets its own copy of the base
 * commit, and the sandbox hides the repository's git directory.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import { gitOk, objectDirectories, repositoryAt } from '../../workspace/io/repository/git.ts';

/** Turns a new workspace into a shallow clone of `base`, which borrows no objects. */
export async function detachWorkspace(
  io: ActivityIo,
  workspace: string,
  base: string,
): Promise<void> {
  const gitDir = join(workspace, '.git');
  writeFileSync(join(gitDir, 'shallow'), `${base}\n`);
  await gitOk(io, ['repack', '-a', '-q', '--window=0'], {
    cwd: workspace,
    gitDir,
    workTree: workspace,
  });
  rmSync(join(gitDir, 'objects', 'info', 'alternates'));
}

export function hidingGitObjects(repository: string, io: ActivityIo): ActivityIo {
  return {
    ...io,
    exec: async (argv, { sandbox, ...options }) => {
      if (sandbox === undefined) return io.exec(argv, options);
      const { commonDir, objects } = await repositoryAt(io, repository);
      const borrowed = objectDirectories(objects).slice(1);
      return io.exec(argv, {
        ...options,
        sandbox: { ...sandbox, hidden: [...(sandbox.hidden ?? []), commonDir, ...borrowed] },
      });
    },
  };
}
