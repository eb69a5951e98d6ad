//! tonic PORT [NEXT…]: the service of relay.proto, on one thread. Its calls have a deadline, as ours do.
//! With TLS_CA, TLS_CERT and TLS_KEY it uses TLS, and checks the certificate of a caller that has one.
use futures_util::future::try_join_all;
use relay_service_client::RelayServiceClient;
use relay_service_server::{RelayService, RelayServiceServer};
use std::{error::Error, time::Duration};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Identity, Server, ServerTlsConfig};
use tonic::{Request, Response, Status};

tonic::include_proto!("draft.bench.relay.v1");

const FAN: usize = 8;

struct Relay {
    next: Option<Channel>,
}

impl Relay {
    async fn pass_on(&self, text: Text) -> Result<Text, Status> {
        let Some(next) = &self.next else { return Ok(text) };
        let mut request = Request::new(text);
        request.set_timeout(Duration::from_secs(10));
        Ok(RelayServiceClient::new(next.clone()).hop(request).await?.into_inner())
    }
}

#[tonic::async_trait]
impl RelayService for Relay {
    async fn hop(&self, request: Request<Text>) -> Result<Response<Text>, Status> {
        self.pass_on(request.into_inner()).await.map(Response::new)
    }

    async fn fan(&self, request: Request<Text>) -> Result<Response<Text>, Status> {
        let mut answers = try_join_all((0..FAN).map(|_| self.pass_on(request.get_ref().clone()))).await?;
        Ok(Response::new(answers.remove(FAN - 1)))
    }
}

fn load_tls() -> Option<(Certificate, Identity)> {
    let read = |name| std::env::var(name).ok().map(|path| std::fs::read(path).expect(name));
    Some((Certificate::from_pem(read("TLS_CA")?), Identity::from_pem(read("TLS_CERT")?, read("TLS_KEY")?)))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().collect();
    let mut endpoints = Vec::new();
    for address in &args[2..] {
        endpoints.push(match load_tls() {
            Some((ca, own)) => Channel::from_shared(format!("https://{address}"))?
                .tls_config(ClientTlsConfig::new().ca_certificate(ca).identity(own))?,
            None => Channel::from_shared(format!("http://{address}"))?,
        });
    }
    let next = match endpoints.len() {
        0 => None,
        1 => Some(endpoints[0].connect_lazy()),
        _ => Some(Channel::balance_list(endpoints.into_iter())),
    };
    let mut server = Server::builder().tcp_nodelay(true);
    if let Some((ca, own)) = load_tls() {
        server = server.tls_config(ServerTlsConfig::new().identity(own).client_ca_root(ca).client_auth_optional(true))?;
    }
    let address = format!("127.0.0.1:{}", args[1]).parse()?;
    server.add_service(RelayServiceServer::new(Relay { next })).serve(address).await?;
    Ok(())
}
