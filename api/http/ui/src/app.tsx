// The frame around every page: menu, search, and the state of the connection.
import type { VNode } from "preact";
import { useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";
import { customerNames, isCustomer } from "./core/customers";
import { refusals } from "./core/http";
import { place } from "./core/location";
import { health, problemTone, useHealthPolling } from "./core/problems";
import { isSignedIn, may, refreshSession, type Session, session, signInProblem, signOut } from "./core/session";
import { createPreference } from "./core/store";
import { useVitalsPolling, vitals } from "./core/vitals";
import { showManual } from "./manual";
import { type Entry, PAGES, pageNamed } from "./navigation";
import { SignIn } from "./pages/sign-in";
import { Button } from "./parts/controls";
import { Icon } from "./parts/icon";
import { type Content, Empty, ErrorNotice, Heading, Notice } from "./parts/layout";
import { closeDialog, interruptDialog, notify, notifyFailure, Overlays, resumeDialog } from "./parts/overlay";
import { GlobalSearch } from "./parts/search";
import { SiteBanner } from "./parts/site-banner";
import { SavedWarnings } from "./parts/warnings";
import { showShortcuts } from "./shortcuts";

/** `light`, `dark`, or empty for the system's. */
const theme = createPreference("theme");

function switchTheme(): void {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (theme.value || system) === "dark" ? "light" : "dark";
  theme.set(next === system ? "" : next);
}

function Menu({ offered, current }: { offered: Entry[]; current?: Entry }): VNode {
  return (
    <nav aria-label="Pages">
      {offered.map((entry, index) => {
        const [group, name, title] = entry;
        return [
          group && group !== offered[index - 1]?.[0] && <p key={group}>{group}</p>,
          <a key={name} href={`#/${name}`} aria-current={entry === current && "page"}>
            <Icon name={name} />
            {title}
          </a>,
        ];
      })}
    </nav>
  );
}

/** The worst problem and the number of others, on every page but the overview, which lists all. */
function Health({ hub, isShown }: { hub: string; isShown: boolean }): Content {
  const { data, error } = health.use();
  useHealthPolling(hub);
  const worst = isShown && !error && data?.problems[0];
  if (!worst) return undefined;
  const more = data.problems.length > 1 ? ` +${data.problems.length - 1} more` : "";
  return (
    <a class={`badge ${problemTone(worst)}`} href="#/overview" aria-label={worst.title + more}>
      <span>{worst.title}</span>
      {more && <b>{more}</b>}
    </a>
  );
}

function Outage(): VNode {
  const { error } = vitals.use();
  return (
    <div role="status" class="outage">
      {error && (
        <Notice tone="bad" title={`${error.message}.`}>
          What you see may be out of date. The page keeps trying, and every node with a dashboard shows the whole hub.
        </Notice>
      )}
    </div>
  );
}

function Page({ entry }: { entry?: Entry }): VNode {
  const [error] = useErrorBoundary();
  if (entry?.[4]() && !error) {
    const Component = entry[3];
    return <Component {...place.value} />;
  }
  return (
    <>
      <Heading title={entry?.[2] ?? "No such page"} />
      <ErrorNotice error={error} />
      {entry && !error && <Empty title="Your roles and permissions do not include this page" />}
    </>
  );
}

function Shell({ hub }: Session): VNode {
  const { segments } = place.use();
  const [isMenuOpen, setMenuOpen] = useState(false);
  const main = useRef<HTMLElement>(null);
  const offered = PAGES.filter((entry) => entry[4]());
  const current = pageNamed(segments[0]);
  const customers = isCustomer() && customerNames().join(", ");
  const key = segments.slice(0, 2).join("/");
  useVitalsPolling(may("read-devices") && hub?.name);
  useLayoutEffect(() => {
    document.title = [segments[1], current?.[2], hub?.name ?? "Roost"].filter(Boolean).join(" · ");
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
    setMenuOpen(false);
  }, [key, hub?.name]);
  return (
    <div class={isMenuOpen ? "shell open" : "shell"}>
      <header>
        <Button
          look="plain menu"
          label={isMenuOpen ? "Close the menu" : "Menu"}
          onClick={() => setMenuOpen(!isMenuOpen)}
        >
          <Icon name="menu" />
        </Button>
        <a class="brand" href="#/">
          <Icon name="roost" />
          <span>
            <b>Roost</b>
            <span class="soft">{hub?.name ?? "Cluster"}</span>
          </span>
        </a>
        {hub && <GlobalSearch />}
        <span class="grow" />
        {hub && may("read-devices") && <Health hub={hub.name} isShown={current !== PAGES[0]} />}
        {customers ? (
          <b class="customers" title={`You see the devices of ${customers}`}>
            {customers}
          </b>
        ) : (
          <Button look="plain" label="Manual" onClick={showManual}>
            <Icon name="manual" />
          </Button>
        )}
        <Button look="plain minor" label="Keyboard shortcuts" onClick={showShortcuts}>
          <Icon name="keyboard" />
        </Button>
        <Button look="plain" label="Switch between dark and light" onClick={switchTheme}>
          <Icon name="theme" />
        </Button>
      </header>
      <aside>
        <Menu offered={offered} current={current} />
        <div class="bar foot">
          <div class="grow">
            {hub?.user ?? hub?.policy ?? "Cluster key"}
            <div class="soft">{hub?.roles?.join(", ")}</div>
          </div>
          <Button look="plain" label="Sign out" onClick={() => signOut().catch(notifyFailure)}>
            <Icon name="out" />
          </Button>
        </div>
      </aside>
      <main ref={main} tabIndex={-1}>
        <Outage />
        <SiteBanner />
        <SavedWarnings />
        <Page key={`${hub?.principal} ${key}`} entry={current} />
      </main>
    </div>
  );
}

export function App(): Content {
  const [state, problem, refused] = [session.use(), signInProblem.use(), refusals.use()];
  const hasSession = isSignedIn(state);
  document.documentElement.style.colorScheme = theme.use();
  useLayoutEffect(() => void (refused && refreshSession().catch(notifyFailure)), [refused]);
  const [principal, previous] = [state?.hub?.principal, useRef<string | undefined>(undefined)];
  // A link or another tab can replace the session while a dialog is open.
  useLayoutEffect(() => {
    if (principal && previous.current && principal !== previous.current) closeDialog();
    previous.current = principal ?? previous.current;
  }, [principal]);
  useLayoutEffect(() => (hasSession ? resumeDialog() : interruptDialog()), [hasSession]);
  useLayoutEffect(() => (hasSession && problem ? notify(problem, "bad") : undefined), [problem, hasSession]);
  return (
    state && [hasSession ? <Shell key="shell" {...state} /> : <SignIn key="sign-in" />, <Overlays key="overlays" />]
  );
}
