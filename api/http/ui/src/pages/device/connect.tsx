// How to connect a device: the hub's address and CA, code to paste, and the message that it sends.
import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { saveFile } from "../../core/download";
import { api, Failure } from "../../core/http";
import { useApi } from "../../core/load";
import { deviceLink, encode, linkWith, place, withParams } from "../../core/location";
import { may, now, session } from "../../core/session";
import { hmac } from "../../core/signature";
import { Button, Select } from "../../parts/controls";
import { SHOWN_SECONDS } from "../../parts/keys";
import { Card, type Content, ErrorNotice, Facts, Notice, Tabs } from "../../parts/layout";
import { copyButton, notify, notifyFailure } from "../../parts/overlay";
import { bodyPreview } from "../../parts/telemetry";
import { ago, code } from "../../parts/values";
import type { ConnectionInfo, Device, MqttLogin, MqttProfile, TelemetryPage } from "../../schemas";
import { CaWarning } from "./ca-warning";
import { CREDENTIALS } from "./identity";
import { CA_FILE, CERTIFICATE_FILE, KEY_FILE, LANGUAGES, type Language, type Target } from "./snippets";
import type { Subject } from "./subject";
import { type SummaryProps, troubleNotice } from "./summary";

type Secrets = NonNullable<Target["secrets"]>;

const PLACEHOLDERS: Secrets = { key: "DEVICE_KEY", token: "SAS_TOKEN" };
/** Labels by hours. */
const TOKEN_LIFETIMES = { "": "Valid for 1 hour", "24h": "Valid for 1 day", "720h": "Valid for 30 days" };
const POLL_MS = 1000;

/** Reads the primary key, which the hub records, and signs a token with it. */
async function readSecrets({ id, path }: Subject, host: string, lifetime: string): Promise<Secrets> {
  const { authentication } = await api<Device>(`/devices/${path}`, { headers: { "roost-show-keys": "true" } });
  const key = authentication.symmetricKey?.primaryKey;
  if (!key) throw new Failure("The device has no key that you may read");
  const hours = (Object.hasOwn(TOKEN_LIFETIMES, lifetime) && Number.parseInt(lifetime, 10)) || 1;
  const resource = encode(`${host}/devices/${id}`);
  const expiry = Math.floor(now() / 1000) + hours * 3600;
  const signature = encode(await hmac(key, `${resource}\n${expiry}`));
  return { key, token: `SharedAccessSignature sr=${resource}&sig=${signature}&se=${expiry}` };
}

/** Returns a topic that the profile lets the device publish to, preferably one of its own. */
function topicIn(profile: MqttProfile | undefined, id: string): string {
  const { publish = [] } = (profile ?? {}) as { publish?: string | string[] };
  const filters = [publish].flat().filter((filter) => !filter.includes("{user:"));
  const filter = filters.find((text) => /\{device\}|%u/.test(text)) ?? filters[0] ?? "TOPIC";
  return filter.replace(/\{device\}|%[uc]|[+#]/g, (part) => (part.length > 1 ? id : "test"));
}

function Address({ info, target, credential }: { info: ConnectionInfo; target: Target; credential: string }): VNode {
  const { ports, caCertificate } = info;
  const download = caCertificate && <Button onClick={() => saveFile(CA_FILE, [caCertificate])}>Download CA</Button>;
  return (
    <Card title="1. Trust the hub" actions={download}>
      <Facts
        facts={{
          Host: code(target.host),
          "MQTT port": ports.mqtt,
          "AMQP port": ports.amqp,
          "HTTPS and WebSocket port": ports.https,
          Credential: credential,
        }}
      />
      <p class="inset soft">
        {caCertificate
          ? `Save the CA as ${CA_FILE}, in the folder where you run the code.`
          : "This node does not have the root of its certificate, so the code trusts the system's CAs. If your CA is private, install it there."}
      </p>
    </Card>
  );
}

const Block = ({ title, text, action }: { title: string; text: string; action: Content }): VNode => (
  <div class="snippet">
    <strong class="grow">{title}</strong>
    {action}
    <pre>{text}</pre>
  </div>
);

function credentialNote({ secrets, login }: Target, isFromCa: boolean): string {
  if (login?.hasPassword) return "";
  if (!secrets) {
    const requirement = isFromCa ? "Its common name must be the device's id." : "Its thumbprint must be registered.";
    return `Save the device's certificate as ${CERTIFICATE_FILE}, and its key as ${KEY_FILE}. ${requirement}`;
  }
  return may("write-devices")
    ? `Copy fills in the key, and Show key displays it for ${SHOWN_SECONDS} seconds. The hub records both.`
    : "You may not read keys. Ask someone who may for the values in capitals.";
}

function Code({ subject, target, isFromCa }: { subject: Subject; target: Target; isFromCa: boolean }): VNode {
  const { params } = place.use();
  const { lifetime = "" } = params;
  const [shown, setShown] = useState<Secrets>();
  useLayoutEffect(() => setShown(undefined), [lifetime]);
  useLayoutEffect(() => {
    const timer = setTimeout(() => setShown(undefined), SHOWN_SECONDS * 1000);
    return () => clearTimeout(timer);
  }, [shown]);

  const offered = target.login ? (["mosquitto"] as const) : (Object.keys(LANGUAGES) as Language[]);
  const language = offered.find((name) => name === params.language) ?? offered[0] ?? "python";
  const snippet = (secrets?: Secrets) => LANGUAGES[language][1]({ ...target, secrets });
  const current = target.secrets && (shown ?? target.secrets);
  const { file, code: text, run, note } = snippet(current);
  const canRead = Boolean(target.secrets) && may("write-devices");
  const read = (): Promise<Secrets> => readSecrets(subject, target.host, lifetime);
  const copy = (label: string, pick: (secrets?: Secrets) => string | undefined): VNode => {
    const write = async (): Promise<void> => {
      await navigator.clipboard.writeText(pick(canRead ? (shown ?? (await read())) : current) ?? "");
      notify("Copied");
    };
    return <Button onClick={() => write().catch(notifyFailure)}>{label}</Button>;
  };
  const toggle = (): unknown => (shown ? setShown(undefined) : read().then(setShown, notifyFailure));
  return (
    <Card
      title="2. Run this code"
      actions={canRead && <Button onClick={toggle}>{shown ? "Hide key" : "Show key"}</Button>}
    >
      <div class="inset stack">
        <Tabs
          look="chips"
          choices={Object.fromEntries(offered.map((name) => [name, LANGUAGES[name][0]]))}
          current={language}
          link={(name) => linkWith({ language: name })}
        />
        <p class="soft">{[credentialNote(target, isFromCa), note].filter(Boolean).join(" ")}</p>
        <Block title={file ?? "Command"} text={text} action={copy("Copy code", (secrets) => snippet(secrets).code)} />
        {run && <Block title="Install and run" text={run} action={copyButton("Copy commands", () => run)} />}
        {canRead && current && (
          <Block
            title="SAS token"
            text={current.token}
            action={[
              <Select key="lifetime" name="lifetime" label="Lifetime of the token" choices={TOKEN_LIFETIMES} />,
              copy("Copy token", (secrets) => secrets?.token),
            ]}
          />
        )}
      </div>
    </Card>
  );
}

function Arrival({ id, path, identity, connection }: SummaryProps): VNode {
  const { data } = useApi<TelemetryPage>(may("read-events") && `/devices/${path}/telemetry?max=1`, POLL_MS);
  const event = data?.events[0];
  const time = event?.enqueuedTimeUtc ?? identity?.lastMessageTime;
  const history = event && <a href={deviceLink(id, "telemetry")}>See its messages</a>;
  return (
    <Card title="3. See its message arrive">
      <div class="inset stack" aria-live="polite">
        {time && !time.startsWith("0001") ? (
          <Notice tone="good" title="A message has arrived">
            <p aria-live="off">
              {ago(time)} {event && bodyPreview(event)} {history}
            </p>
          </Notice>
        ) : (
          <Notice tone="idle" title="Waiting for the first message…" />
        )}
      </div>
      <div class="inset stack problems">{connection.data?.trouble.map(troubleNotice)}</div>
    </Card>
  );
}

export function Connect(props: SummaryProps): Content {
  const { id, path, identity } = props;
  const hub = session.value?.hub;
  // A policy's connection string names a host that works. A user has only the address of this page.
  const dialed = hub?.user ? location.hostname : hub?.host;
  const info = useApi<ConnectionInfo>(withParams("/admin/connection-info", { host: dialed }), 0);
  const login = useApi<MqttLogin>(`/devices/${path}/mqtt`, 0);
  const profileName = login.data?.profile;
  const profiles = useApi<MqttProfile[]>(Boolean(profileName) && "/admin/profiles", 0);
  const error = info.error ?? login.error ?? profiles.error;
  if (error) return <ErrorNotice error={error} />;
  if (!identity || !info.data || !login.data || (profileName && !profiles.data)) {
    return <div class="card empty soft loading">Loading…</div>;
  }
  const { type } = identity.authentication;
  const hasCertificate = type === "selfSigned" || type === "certificateAuthority";
  const hasPassword = login.data.primaryPassword || login.data.secondaryPassword;
  const isPlain = Boolean(profileName) && (hasPassword || hasCertificate);
  const profile = profiles.data?.find(({ name }) => name === profileName);
  const target: Target = {
    host: (!hub?.user && dialed) || info.data.host,
    id,
    mqttPort: info.data.ports.mqtt ?? 8883,
    hasCa: Boolean(info.data.caCertificate),
    secrets: hasCertificate || isPlain ? undefined : PLACEHOLDERS,
    // Without a hub's name after it, the end of an id with @ could be read as one.
    login: isPlain
      ? { user: id.includes("@") ? `${id}@${hub?.name}` : id, topic: topicIn(profile, id), hasPassword }
      : undefined,
  };
  const guide = isPlain ? "plain-mqtt" : hasCertificate ? "device-certificates" : "devices";
  const credential = isPlain && hasPassword ? "MQTT password" : (CREDENTIALS[type] ?? "None");
  return (
    <>
      {identity.status === "disabled" && <Notice tone="warn" title="This device is disabled. Enable it first" />}
      {type === "none" && !isPlain && <Notice tone="warn" title="This device has no credential. Edit it to add one" />}
      {type === "certificateAuthority" && <CaWarning />}
      <div class="connect">
        <Address info={info.data} target={target} credential={credential} />
        <Code subject={props} target={target} isFromCa={type === "certificateAuthority"} />
        <Arrival {...props} />
        <p class="soft">
          <a href={`/ui/guides/${guide}.md`} target="_blank" rel="noreferrer">
            Read the manual on connecting this kind of device
          </a>
        </p>
      </div>
    </>
  );
}
