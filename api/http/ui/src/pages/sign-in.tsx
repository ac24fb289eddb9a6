import { Fragment, type VNode } from "preact";
import { keptForms } from "../core/recovery";
import { savePage, session, signIn, signInProblem } from "../core/session";
import { Form } from "../parts/controls";
import { Icon } from "../parts/icon";
import { ErrorNotice, Notice } from "../parts/layout";

/** The field has no name, so that no submission of the form can carry the key. */
export function SignInForm({ label }: { label: string }): VNode {
  const submit = (): Promise<void> => {
    signInProblem.set("");
    return signIn((document.getElementById("secret") as HTMLInputElement).value);
  };
  return (
    <Form submit="Sign in" onSubmit={submit}>
      <label>
        {label}
        <input
          id="secret"
          type="password"
          required
          autocomplete="current-password"
          placeholder="HostName=…;SharedAccessKeyName=…"
        />
      </label>
    </Form>
  );
}

export function SignIn(): VNode {
  const problem = signInProblem.use();
  const issuers = session.use()?.issuers;
  return (
    <main class="entrance">
      <div class="brand">
        <Icon name="roost" />
        <h1>Sign in to Roost</h1>
      </div>
      <div class="card stack">
        {problem && <ErrorNotice error={new Error(problem)} />}
        {keptForms().length > 0 && <Notice tone="info" title="What you typed is kept. Sign in as before to continue." />}
        {issuers?.map(({ name, url }) => (
          <Fragment key={name}>
            <a class="button primary" href={url} onClick={savePage}>
              Sign in with {name}
            </a>
            <a class="button" href={`${url}?prompt=login`} onClick={savePage}>
              Use another {name} account
            </a>
          </Fragment>
        ))}
        <SignInForm label="Connection string of a policy" />
      </div>
      <p class="soft">
        The key stays in this browser, where it signs a token. For a link that signs in, run{" "}
        <code>roost dashboard</code>.
      </p>
    </main>
  );
}
