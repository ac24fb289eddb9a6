//! Posts each batch of alarms as one message to Slack, Mattermost, Teams, Telegram or ntfy.

use futures::future::BoxFuture;
use reqwest::Client;
use reqwest::header::CONTENT_TYPE;
use roost_actors::sink::{Destination, Sink, SinkError, Verdict};
use roost_model::routing::{ChatFormat, Endpoint, FailureKind, RoutedMessage, Secret};
use roost_model::{HubName, Timestamp};
use serde_json::{Value, json};
use url::Url;

use crate::dial::Dialer;
use crate::http::{self, Credentials};
use crate::invalid::{InvalidSetting, first_url, invalid};
use crate::notice::{Notice, Style};
use crate::tls::Tls;
use crate::transport::Transport;

pub(crate) struct Settings {
    url: Url,
    tls: Tls,
    credentials: Credentials,
    format: ChatFormat,
    chat_id: Option<String>,
    style: Style,
}

struct Chat {
    settings: Settings,
    hub: HubName,
    client: Client,
}

impl Settings {
    pub(crate) fn parse(endpoint: &Endpoint) -> Result<Self, InvalidSetting> {
        let format = endpoint.format.unwrap_or(ChatFormat::Text);
        match (format == ChatFormat::Telegram, &endpoint.chat_id) {
            (true, None) => return Err(InvalidSetting::Requires("the format telegram", "chatId")),
            (false, Some(_)) => {
                return Err(InvalidSetting::Requires("chatId", "the format telegram"));
            }
            _ => {}
        }
        let server = first_url(endpoint)?;
        let url = server
            .join(endpoint.url_path.as_ref().map_or("/", Secret::expose))
            .ok();
        let url = url.filter(|url| url.origin() == server.origin());
        Ok(Self {
            url: url.ok_or_else(|| invalid("url", "its path must begin with one /"))?,
            tls: Tls::parse(endpoint)?,
            credentials: Credentials::parse(endpoint)?,
            format,
            chat_id: endpoint.chat_id.clone(),
            style: Style::parse(endpoint)?,
        })
    }

    pub(crate) fn transport(&self) -> Transport {
        Transport::http(&self.url, &self.tls)
    }

    pub(crate) fn connect(
        self,
        to: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, SinkError> {
        Ok(Box::new(Chat {
            hub: to.hub.clone(),
            client: http::client(&self.url, &self.tls, dialer)?,
            settings: self,
        }))
    }

    /// Returns the content type and the body of a request.
    fn content(&self, notice: &Notice) -> (&'static str, String) {
        let text = format!("{}\n{}", notice.subject, notice.lines.join("\n"));
        let link = notice
            .link
            .as_ref()
            .map_or_else(String::new, |link| format!("\n{link}"));
        let document = match self.format {
            ChatFormat::Text => return ("text/plain; charset=utf-8", text + &link),
            // Mattermost always reads Markdown, except in a code block.
            ChatFormat::Slack => {
                json!({"text": format!("```\n{text}\n```{link}"), "unfurl_links": false})
            }
            ChatFormat::Teams => adaptive_card(notice),
            ChatFormat::Telegram => json!({
                "chat_id": self.chat_id,
                "entities": [{"type": "pre", "offset": 0, "length": text.encode_utf16().count()}],
                "link_preview_options": {"is_disabled": true},
                "text": text + &link,
            }),
        };
        ("application/json; charset=utf-8", document.to_string())
    }
}

/// Unlike a `TextBlock`, a `TextRun` has no Markdown.
fn adaptive_card(notice: &Notice) -> Value {
    let lines = [(&notice.subject, "Bolder")]
        .into_iter()
        .chain(notice.lines.iter().map(|line| (line, "Default")));
    let blocks = lines.map(|(text, weight)| json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text, "weight": weight}]}));
    let actions = notice
        .link
        .iter()
        .map(|url| json!({"type": "Action.OpenUrl", "title": "Open alarms", "url": url}));
    let card = json!({"type": "AdaptiveCard", "version": "1.2", "body": Value::from_iter(blocks), "actions": Value::from_iter(actions)});
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}]})
}

impl Sink for Chat {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        let settings = &self.settings;
        let (content_type, body) =
            settings.content(&settings.style.notice(&self.hub, messages, now));
        let request = self
            .client
            .post(settings.url.clone())
            .header(CONTENT_TYPE, content_type);
        let request = settings.credentials.authorize(request, "Bearer").body(body);
        Box::pin(async move {
            match http::post(request, |status| status.is_success(), now).await {
                // Chats answer 400 to a wrong URL or chat id, and the text is always valid.
                Verdict::Refused(reason, cause) => {
                    Err(SinkError::new(FailureKind::NotFound, reason).with_cause(cause))
                }
                Verdict::Failed(failure) => Err(failure),
                verdict => Ok(vec![verdict; messages.len()]),
            }
        })
    }
}
