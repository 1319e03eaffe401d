/** Gives a forked run its own refs to the changes of its origin, so that they survive when the origin is dropped. */
import { gitOk, type GitIo, repositoryAt } from './git.ts';

export async function copyChangeRefs(io: GitIo, top: string, from: string, to: string): Promise<void> {
  const { commonDir } = await repositoryAt(io, top);
  const inside = { cwd: commonDir, gitDir: commonDir };
  const listed = await gitOk(
    io,
    ['for-each-ref', `--format=update refs/skein/${to}/%(refname:lstrip=3) %(objectname)`, `refs/skein/${from}/`],
    inside,
  );
  if (listed.trim() !== '') await gitOk(io, ['update-ref', '--stdin'], { ...inside, stdin: `${listed.trim()}\n` });
}
