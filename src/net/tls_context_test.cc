#include "seshat/net/tls_context.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <string>

#include "test_certificates.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

class TlsContextTest : public testing::Test {
 protected:
  std::string WhyNot() const {
    const auto context = TlsContext::ForNode(files_, "db1.test");
    return context ? "" : context.error().message();
  }
  std::shared_ptr<TlsContext> Load() const {
    return TlsContext::ForNode(files_, "db1.test").value();
  }

  TestAuthority ca_;
  TlsSettings files_ = ca_.Issue("node", {"db1.test"});
};

TEST_F(TlsContextTest, KnowsWhenTheCertificateAndTheCaExpire) {
  const auto credentials = Load()->credentials();

  EXPECT_NEAR(credentials->expiry.value, TestAuthority::InDays(10).value, 60'000);
  EXPECT_EQ(credentials->ca_expiry, ca_.authority().expiry);
  EXPECT_THAT(credentials->warnings, testing::IsEmpty());
}

TEST_F(TlsContextTest, ACertificateDoesNotOutliveItsCa) {
  ca_.Issue("node", {"db1.test"}, 1000);

  EXPECT_EQ(Load()->credentials()->expiry, ca_.authority().expiry);
}

TEST_F(TlsContextTest, ReadsFilesFromWindowsAndOneFileWithEverything) {
  const auto credentials = Load()->credentials();
  std::string text = "\xef\xbb\xbf";
  for (const char c : credentials->certificate_pem + "Bag Attributes\n" + credentials->key_pem +
                          credentials->ca_pem) {
    text += c == '\n' ? "\r\n" : std::string(1, c);
  }
  TestAuthority::Write(files_.cert_file, text);
  files_.key_file = files_.cert_file;

  EXPECT_EQ(WhyNot(), "");
}

TEST_F(TlsContextTest, NamesTheSettingAndTheReasonForAnUnusableFile) {
  const std::string good = Load()->credentials()->certificate_pem;
  const std::pair<std::string, std::string> cases[] = {
      {"", "is empty"},
      {"\x30\x82\x01", "is not PEM"},
      {"\xff\xfe-", "UTF-16"},
      {good.substr(0, good.size() / 2), "damaged or incomplete"},
      {good + good.substr(0, good.size() / 2), "damaged or incomplete"},
      {ca_.authority().key, "has no certificate"}};
  for (const auto& [text, reason] : cases) {
    TestAuthority::Write(files_.cert_file, text);

    EXPECT_THAT(WhyNot(), testing::AllOf(testing::StartsWith("tls.cert_file"), HasSubstr(reason)));
  }
  std::filesystem::remove(files_.cert_file);
  EXPECT_THAT(WhyNot(), HasSubstr("No such file"));
  std::filesystem::create_directory(files_.cert_file);
  EXPECT_THAT(WhyNot(), HasSubstr("Is a directory"));
}

TEST_F(TlsContextTest, RefusesACertificateThatOtherNodesWouldRefuse) {
  ca_.Issue("node", {"db1.test"}, -1);
  EXPECT_THAT(WhyNot(), HasSubstr("certificate has expired"));

  ca_.Issue("node", {});
  EXPECT_THAT(WhyNot(), HasSubstr("certificate purpose"));

  const TestAuthority other;
  ca_.Issue("node", {"db1.test"});
  files_.ca_cert_file = other.ca_file();
  EXPECT_THAT(WhyNot(), HasSubstr("unable to get local issuer"));
}

TEST_F(TlsContextTest, WarnsOfACertificateForAnotherHost) {
  ca_.Issue("node", {"db2.test"});
  EXPECT_THAT(Load()->credentials()->warnings, ElementsAre(HasSubstr("does not name db1.test")));
}

TEST_F(TlsContextTest, ReloadTakesOnlyACompleteAndUsablePair) {
  const auto context = Load();
  const auto first = context->credentials();
  EXPECT_EQ(context->Reload(), false);

  TestAuthority::Write(files_.key_file, ca_.authority().key);
  EXPECT_THAT(context->Reload().error().message(), HasSubstr("does not belong"));
  ca_.Issue("node", {"db2.test"});
  EXPECT_THAT(context->Reload().error().message(), HasSubstr("does not name db1.test"));
  EXPECT_EQ(context->credentials(), first);

  ca_.Issue("node", {"db1.test"}, 20);
  EXPECT_EQ(context->Reload(), true);
  EXPECT_GT(context->credentials()->expiry, first->expiry);
}

TEST(CertificatesTest, AHostCannotAddNamesOfItsOwn) {
  for (const char* host : {"db1", "*.seshat.svc", "10.0.0.1", "::1", "my_host"}) {
    EXPECT_TRUE(IsCertificateHost(host)) << host;
  }
  for (const char* host : {"", "*", "a,DNS:b", "a:6379", "a b", "../a", "a.*.b", "a\n"}) {
    EXPECT_FALSE(IsCertificateHost(host)) << host;
  }
}

}  // namespace
}  // namespace seshat
