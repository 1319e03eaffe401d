/** Runs code when Python starts, through a `sitecustomize` module, which Python imports after the `.pth` files. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** The module hides those later on the path, which are Skein's other hooks and the user's own. Also valid Python 2. */
const RUN_NEXT = `
import os, sys
here = os.path.dirname(__file__)
sys.path[:] = [entry for entry in sys.path if entry != here]
this = sys.modules.pop("sitecustomize")
try:
    import sitecustomize
except ImportError:
    pass
finally:
    sys.modules.setdefault("sitecustomize", this)
`;

/** The caller puts `directory` first on PYTHONPATH. */
export function writeSitecustomize(directory: string, code: string): Promise<void> {
  return writeFile(join(directory, 'sitecustomize.py'), code + RUN_NEXT, { flag: 'wx' });
}
