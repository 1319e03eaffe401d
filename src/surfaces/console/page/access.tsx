/**
 * The console's components for signing in with the identity provider, signing out, and registering
 * and using passkeys.
 */
import type { Recover } from './api.ts';
import { discardAllDrafts } from './drafts.ts';
import {
  type Area,
  call,
  Failure,
  plural,
  type Problem,
  toProblem,
  toast,
  useAction,
  useEffect,
  useSession,
  useState,
  type View,
} from './ui.ts';

/** The authentication methods that the server has enabled. */
interface Methods {
  readonly oidc: boolean;
  readonly passkeys: boolean;
}

interface FetchState<T> {
  readonly data?: T;
  readonly problem?: Problem;
}

const post = <T,>(url: string, body: unknown = {}): Promise<T> =>
  call(url, { method: 'POST', body });

/** Fetches the JSON at a URL, and again whenever `version` changes. */
function useFetch<T>(url: string, version = 0): FetchState<T> {
  const [state, setState] = useState<FetchState<T>>({});
  useEffect(() => {
    void call<T>(url).then(
      (data) => setState({ data }),
      (error: unknown) => setState({ problem: toProblem(error) }),
    );
  }, [url, version]);
  return state;
}

/**
 * Offers the identity provider if the server has one, and otherwise shows the usual token form,
 * `children`.
 */
function SignIn({ children }: { readonly children: View }): View {
  const { data, problem } = useFetch<Methods>('/auth/methods');
  if (data === undefined && problem === undefined) return <p role="status">Loading…</p>;
  if (data?.oidc !== true) return children;
  return (
    <>
      <p>This console uses your organization's identity provider.</p>
      <p>
        <a class="button primary" href="auth/login">
          Continue to sign in
        </a>
      </p>
    </>
  );
}

function Account(): View {
  const { how, roles } = useSession().person;
  const { data } = useFetch<Methods>('/auth/methods');
  const { problem, start } = useAction();
  // Reload after signing out, so that no data stays in the page.
  const signOut = (): unknown =>
    start(() =>
      post('/auth/logout')
        .then(discardAllDrafts)
        .then(() => location.reload()),
    );
  return (
    <>
      {data?.passkeys === true && roles.includes('approver') && <Passkeys />}
      {how === 'oidc' && (
        <p>
          <button type="button" class="button" onClick={signOut}>
            Sign out
          </button>
        </p>
      )}
      {problem !== null && <Failure problem={problem} />}
    </>
  );
}

/**
 * Registers a passkey in two steps: the server writes a one-time code to its log, and the user
 * enters that code. `code` is null before the first step. `registered` counts registrations, so
 * that each one reloads the list.
 */
function Passkeys(): View {
  const [registered, setRegistered] = useState(0);
  const [code, setCode] = useState<string | null>(null);
  const list = useFetch<{ readonly items: readonly unknown[] }>('/auth/passkeys', registered);
  const { isPending, problem, start } = useAction();
  const requestCode = (): unknown =>
    start(() => post('/auth/passkeys/code').then(() => setCode('')));
  const register = (event: Event): void => {
    event.preventDefault();
    void start(async () => {
      const options = await post<PublicKeyCredentialCreationOptionsJSON>('/auth/passkeys/options', {
        code,
      });
      const create = () =>
        navigator.credentials.create({
          publicKey: PublicKeyCredential.parseCreationOptionsFromJSON(options),
        });
      await post('/auth/passkeys', await fromAuthenticator(create));
      setCode(null);
      setRegistered(registered + 1);
      toast('The passkey is registered');
    });
  };
  const edit = (event: Event): void => setCode((event.target as HTMLInputElement).value);
  const failure = problem ?? list.problem;
  return (
    <>
      <p>
        Approving and resuming need a passkey.{' '}
        {list.data && `You have ${plural(list.data.items.length, 'passkey')}.`}
      </p>
      {code === null ? (
        <p>
          <button type="button" class="button" aria-busy={isPending} onClick={requestCode}>
            Register a passkey
          </button>
        </p>
      ) : (
        <form class="stack" onSubmit={register}>
          <p>The server has written a one-time code to its log. Ask the person who runs it.</p>
          <label class="field">
            Registration code
            <input ref={focus} autocomplete="off" required value={code} onInput={edit} />
          </label>
          <p>
            <button type="submit" class="button primary" aria-busy={isPending}>
              Create passkey
            </button>
          </p>
        </form>
      )}
      {failure && <Failure problem={failure} />}
    </>
  );
}

function focus(input: HTMLElement | null): void {
  input?.focus();
}

/**
 * Runs the browser's passkey prompt and returns the credential as JSON. Turns the browser's errors
 * into readable messages.
 */
async function fromAuthenticator(prompt: () => Promise<Credential | null>): Promise<unknown> {
  try {
    return ((await prompt()) as PublicKeyCredential).toJSON();
  } catch (cause) {
    const reasons: Readonly<Record<string, string>> = {
      NotAllowedError: 'The passkey prompt was cancelled or timed out. Nothing was changed.',
      InvalidStateError: 'This device already has a passkey for you.',
      SecurityError: 'Passkeys work only at the URL that the server printed.',
    };
    throw new Error(
      reasons[(cause as Error).name] ?? `This browser cannot use the passkey: ${String(cause)}`,
      { cause },
    );
  }
}

/**
 * When the server demands a passkey, prompts for it and returns the header with which to repeat the
 * request.
 */
const recover: Recover = async (problem) => {
  if (problem.code !== 'passkey-required') return null;
  const { publicKey } = problem as Problem & {
    readonly publicKey: PublicKeyCredentialRequestOptionsJSON;
  };
  const get = () =>
    navigator.credentials.get({
      publicKey: PublicKeyCredential.parseRequestOptionsFromJSON(publicKey),
    });
  return { 'skein-passkey': JSON.stringify(await fromAuthenticator(get)) };
};

/** An `Area` is a plug-in of the console; see `area.ts`. */
export const ACCESS: Area = { SignIn, Account, recover };
